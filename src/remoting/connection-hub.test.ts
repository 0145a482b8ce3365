import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  CollectingLogger,
  FailStop,
  FakeClock,
  InvariantError,
  type Logger,
  NO_FAIL_STOP,
  silentLogger,
  systemClock,
} from '../common/index.ts';
import { ConnectionHub } from './connection-hub.ts';
import { RemotingClient } from './remoting-client.ts';
import { RemotingServer } from './server.ts';

/** Runs three turns whose first callback throws `error`, and checks that each of them ends. */
function runFailingTurns(logger: Logger, error: Error, failStop = NO_FAIL_STOP): void {
  const clock = new FakeClock(0, { manual: true });
  const hub = new ConnectionHub(clock, logger, failStop, {});
  const steps: string[] = [];
  hub.onTurnEnd(() => {
    throw error;
  });
  hub.onTurnEnd(() => steps.push('next callback'));
  for (let turn = 0; turn < 3; turn++) {
    hub.queueOutput({ continueInput() {}, flush: () => steps.push('flush'), sweep() {} });
    assert.equal(clock.runSoon(), true);
    assert.deepEqual(steps.splice(0), ['next callback', 'flush']);
    assert.equal(clock.runSoon(), false);
  }
}

test('a turn-end callback that always throws is logged once, and the loop does not spin', () => {
  const logger = new CollectingLogger();
  runFailingTurns(logger, new Error('out of order'));
  assert.equal(logger.lines.length, 1);
  assert.match(JSON.stringify(logger.lines), /the work at the end of a turn failed: .*out of order/);
});

test('a broken invariant at the end of a turn fails the owner, and the output still leaves', () => {
  const logger = new CollectingLogger();
  const failStop = new FailStop(logger);
  runFailingTurns(logger, new InvariantError('two and two make four'), failStop);
  assert.match(failStop.failure!.message, /two and two make four/);
});

test('a turn with many reads answers after each 64 of them, and a shorter turn only at its end', () => {
  const clock = new FakeClock(0, { manual: true });
  const hub = new ConnectionHub(clock, new CollectingLogger(), NO_FAIL_STOP, {});
  const steps: string[] = [];
  let flushed = 0;
  hub.onTurnEnd((isEarly) => steps.push(`${isEarly ? 'early' : 'end'}, ${flushed} flushed before`));
  const turnWith = (reads: number): string[] => {
    flushed = 0;
    for (let i = 0; i < reads; i++) {
      hub.beginRead();
      hub.queueOutput({ continueInput() {}, flush: () => flushed++, sweep() {} });
    }
    clock.runSoon();
    assert.equal(flushed, reads);
    return steps.splice(0);
  };
  assert.deepEqual(turnWith(130), ['early, 0 flushed before', 'early, 64 flushed before', 'end, 128 flushed before']);
  assert.deepEqual(turnWith(64), ['end, 0 flushed before']);
  assert.equal(hub.turn, 2, 'an early answer gives no connection a new share');
});

test('a frame that is left open fails the owner and closes its connection, and nothing is thrown', async (t) => {
  const logger = new CollectingLogger();
  const failStop = new FailStop(logger);
  const server = new RemotingServer({ clock: systemClock, logger, failStop });
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => Promise.all([client.close(), server.close(0)]));
  server.setDefault((request) => void request.begin(0));
  const port = await server.listen('127.0.0.1', 0);
  await assert.rejects(client.invoke(`127.0.0.1:${port}`, 1, null, null, 30_000), { code: 'REMOTING_CLOSED' });
  assert.match(failStop.failure!.message, /a frame is left unfinished/);
});
