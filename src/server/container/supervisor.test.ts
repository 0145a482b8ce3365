import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { CollectingLogger, FakeClock } from '../../common/index.ts';
import { INTERRUPTED, type MemberLife } from './member-process.ts';
import type { LogLine, MemberFacts, MemberSpec } from './messages.ts';
import { Supervisor } from './supervisor.ts';

/** A member's process that does what the test says. */
class Life implements MemberLife {
  readonly spec: MemberSpec;
  readonly log: (line: LogLine) => void;
  readonly stopState = { moved: 0, filesLeft: 0 };
  #ready!: (facts: MemberFacts | undefined) => void;
  #ended!: (reason: string | undefined) => void;
  readonly ready = new Promise<MemberFacts | undefined>((resolve) => {
    this.#ready = resolve;
  });
  readonly ended = new Promise<string | undefined>((resolve) => {
    this.#ended = resolve;
  });
  wasStopped = false;
  /** Pings are answered when this resolves. */
  hang: Promise<void> = Promise.resolve();

  constructor(spec: MemberSpec, log: (line: LogLine) => void) {
    this.spec = spec;
    this.log = log;
  }

  serve(): Promise<void> {
    const chosenPorts = [{ key: 'listenPort', value: '4711', from: 'the test' }];
    this.#ready({ name: this.spec.name, pid: 7, address: '', store: '', chosenPorts });
    return turn();
  }

  end(reason?: string): Promise<void> {
    this.#ready(undefined);
    this.#ended(reason);
    return turn();
  }

  metrics(): Promise<undefined> {
    return new Promise(() => {});
  }

  ping(): Promise<void> {
    return this.hang;
  }

  kill(reason: string): void {
    void this.end(reason);
  }

  stop(): void {
    this.wasStopped = true;
    void this.end();
  }
}

function begin() {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const lives = [] as Life[];
  const supervisor = new Supervisor(
    { logLevel: 'info' },
    { clock, logger, launch: (spec, _, log) => lives[lives.push(new Life(spec, log)) - 1]! },
  );
  const started = supervisor.start(['a', 'b'].map((name) => ({ name, overrides: [] })));
  return { clock, logger, lives, supervisor, started };
}

async function running() {
  const world = begin();
  for (const life of world.lives) await life.serve();
  await world.started;
  return world;
}

test('a Ctrl-C that hits a member while it loads does not fail the start', async () => {
  const { lives, started } = begin();
  await lives[0]!.serve();
  await lives[1]!.end(INTERRUPTED);
  await lives[2]!.serve();
  assert.equal((await started).length, 2);
});

test('a member that ends is started again on its port, and the other is left alone', async () => {
  const { clock, lives, logger, supervisor } = await running();
  await lives[1]!.end('its heap is full');
  assert.deepEqual(logger.texts('error'), ['b has ended: its heap is full; it is started again in 0.25 s']);
  clock.advance(250);
  assert.equal(lives[2]!.spec.overrides.at(-1)!.value, '4711');
  await lives[2]!.serve();
  const states = supervisor.members.map(({ isUp, restarts }) => `${isUp} ${restarts}`);
  assert.deepEqual(states, ['true 0', 'true 1']);
  assert.equal(lives[0]!.wasStopped, false);
});

test('a failed first start stops the others, and is not tried again', async () => {
  const { clock, lives, started, supervisor } = begin();
  const refused = assert.rejects(started, { message: 'b cannot start: its file is damaged' });
  await lives[0]!.serve();
  await lives[1]!.end('its file is damaged');
  await refused;
  clock.advance(60_000);
  assert.deepEqual([lives.length, lives[0]!.wasStopped, supervisor.members], [2, true, []]);
});

test('a member that dies at every start costs one line, and is tried until it serves', async () => {
  const { clock, lives, logger } = await running();
  await lives[1]!.end('killed');
  for (let tries = 0; tries < 20; tries++) {
    await pass(clock, 30);
    assert.equal(lives.length, 3 + tries);
    lives.at(-1)!.log({ level: 'warn', text: 'recovering' });
    await lives.at(-1)!.end('the disk is full');
  }
  await pass(clock, 29);
  clock.advance(999);
  await turn();
  assert.equal(lives.length, 22);
  assert.deepEqual(logger.texts().slice(1), [
    'b: recovering',
    'b cannot start: the disk is full; it is tried again at least every 30 s',
  ]);
  clock.advance(1);
  lives.at(-1)!.log({ level: 'warn', text: 'a record is cut' });
  await lives.at(-1)!.serve();
  assert.deepEqual(logger.texts().slice(3), ['b: a record is cut', 'b serves again, as process 7']);
});

test('a stop also ends the wait for a restart', async () => {
  const { clock, lives, supervisor } = await running();
  await lives[1]!.end('killed');
  await supervisor.stop();
  clock.advance(60_000);
  assert.deepEqual([lives.length, lives[0]!.wasStopped], [2, true]);
});

test('metrics do not wait for a member that hangs', async () => {
  const { clock, lives, supervisor } = await running();
  lives[0]!.hang = new Promise(() => {});
  const hung = supervisor.metricsOf('a');
  const slow = supervisor.metricsOf('b');
  await turn();
  clock.advance(1_200);
  assert.equal(await hung, undefined);
  assert.equal(await Promise.race([slow, turn('waits')]), 'waits');
  clock.advance(3_800);
  assert.equal(await slow, undefined);
});

async function pass(clock: FakeClock, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    clock.advance(1000);
    await turn();
  }
}

test('a member that hangs is not up, and is killed and started again after a minute', async () => {
  const { clock, lives, logger, supervisor } = await running();
  const states = () => supervisor.members.map(({ isHung, isUp }) => (isUp ? 'up' : isHung ? 'hung' : 'down'));
  lives[1]!.hang = new Promise(() => {});
  await pass(clock, 6);
  assert.deepEqual(states(), ['up', 'hung']);
  await pass(clock, 55);
  assert.deepEqual(states(), ['up', 'down']);
  assert.match(
    logger.texts('error')[1]!,
    /^b has ended: it was killed, because its event loop has not answered for 60 s/,
  );
  await pass(clock, 1);
  await lives[2]!.serve();
  assert.deepEqual(states(), ['up', 'up']);
});

test('a member that answers again is up again, and a long recovery is no hang', async () => {
  const { clock, lives, logger, supervisor } = await running();
  let answer = (): void => {};
  lives[0]!.hang = new Promise((resolve) => {
    answer = resolve;
  });
  await lives[1]!.end('killed');
  await pass(clock, 1);
  lives[2]!.hang = new Promise(() => {});
  await pass(clock, 50);
  answer();
  await pass(clock, 600);
  assert.equal(lives.length, 3);
  assert.equal(supervisor.members[0]!.isUp, true);
  assert.equal(logger.texts().at(-1), 'Resolved: a answers again');
});

test('a pause of the supervisor together with its members is no hang', async () => {
  const { clock, lives, logger, supervisor } = await running();
  for (const life of lives) life.hang = new Promise(() => {});
  await pass(clock, 1);
  // After a pause, an interval fires once, and finds that an hour has passed.
  const now = clock.now() + 3_600_000;
  const monotonic = clock.monotonic() + 3_600_000;
  Object.assign(clock, { now: () => now, monotonic: () => monotonic });
  await pass(clock, 1);
  assert.deepEqual([logger.texts(), supervisor.members.map(({ isUp }) => isUp)], [[], [true, true]]);
});
