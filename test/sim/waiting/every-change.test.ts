// Messages of every kind wait in a broker, while it restarts, its disk stalls or is full, its clock steps and its
// settings change. Every message must arrive, or the start must be refused with the name of a changed setting. The seeds share the settings among
// them, so that every run changes each setting and changes it back.

import assert from 'node:assert/strict';
import type { Setting, SettingTexts } from '../../../src/common/config/index.ts';
import { HOUR_MS, SeededRandom } from '../../../src/common/index.ts';
import { seedCount } from '../../../src/common/seeds.test.support.ts';
import { addressOf } from '../brokers/cluster.ts';
import { DISK_TROUBLES, stall } from '../brokers/disk-troubles.ts';
import { FailingJobs } from '../brokers/failing-jobs.ts';
import type { Machine } from '../brokers/machine.ts';
import { pick } from '../brokers/model/feature.ts';
import { attempt } from '../brokers/operator.ts';
import { type Scenario, scenario } from '../brokers/scenario.ts';
import { CHANGED_SETTINGS, otherValue, PAUSES } from './changed-settings.ts';
import { WaitingMessages } from './waiting-messages.ts';

/** So many seeds change every setting once. */
const SEEDS_PER_PASS = 16;
const ROUNDS = 3;
const CLOCK_STEPS_MS = [-8 * HOUR_MS, -8 * HOUR_MS, -40_000, -1000, 1000, 8 * HOUR_MS];
const KINDS = ['blocked', 'delayed', 'head', 'popped', 'retried', 'timed', 'transaction'];

/** Some seeds begin with this, so that messages also wait under these settings when they are changed. */
const FINE_TIMER: SettingTexts = { timerPrecisionMs: '100', timerWheelSnapshotFlush: 'true' };
const SETTINGS = { reviveQueueNum: '8', timerRollWindowSlot: '30' };

class History {
  readonly #s: Scenario;
  readonly #random: SeededRandom;
  readonly #broker: Machine;
  readonly #messages: WaitingMessages;
  /** A seed has only one such step with consumers, since that takes a simulated minute. */
  #hasTroubledDisk = false;

  constructor(s: Scenario, seed: number) {
    this.#s = s;
    this.#random = new SeededRandom(seed);
    this.#broker = s.cluster.brokers[0]!;
    this.#messages = new WaitingMessages(s, this.#random);
  }

  async run(rounds: ReadonlyArray<readonly Setting[]>): Promise<void> {
    await this.#messages.start();
    for (const settings of rounds) {
      const present = this.#s.cluster.settingsOf(this.#broker);
      const before = Object.fromEntries(settings.map(({ key }) => [key, String(present.value(key) ?? '')]));
      const drawn = settings.map((setting) => [setting.key, otherValue(setting, before[setting.key]!, this.#random)]);
      await this.#waitThrough(Object.fromEntries(drawn), before);
      await this.#waitThrough(before, Object.fromEntries(drawn));
    }
    assert.deepEqual([...this.#messages.arrivedKinds].sort(), KINDS);
  }

  async #waitThrough(changes: SettingTexts, otherwise: SettingTexts): Promise<void> {
    const messages = this.#messages;
    await messages.add();
    if (this.#s.cluster.settingsOf(this.#broker).value('timerStopEnqueue') === true) messages.excuseRecalls();
    await this.#disturb();
    await this.#change(changes, otherwise);
    await this.#disturb();
    if (this.#isPaused) return;
    // These must be on time, although older ones may be due hours later by a clock that has been set back.
    await messages.add();
    await messages.collect();
  }

  async #disturb(): Promise<void> {
    const steps = [
      () => this.#s.time.sleep(this.#random.int(15_000)),
      () => this.#restart(),
      () => this.#stepClock(),
      () => this.#restart(() => this.#stepClock()),
      () => this.#troubleDisk(),
    ];
    for (let left = this.#random.int(3); left > 0; left--) await pick(this.#random, steps)();
  }

  /**
   * Consumers fail and retry meanwhile, unless a setting tells their retries to wait. The disk only stalls if
   * cleanFileForciblyEnable=true is written, since that tells a full disk to delete the messages that wait.
   */
  async #troubleDisk(): Promise<void> {
    const deletesEarly = this.#s.cluster.settingsOf(this.#broker).value('cleanFileForciblyEnable') === true;
    if (this.#isPaused || deletesEarly || this.#hasTroubledDisk)
      return await stall(this.#s, this.#random, [this.#broker]);
    const [name, trouble] = pick(this.#random, Object.entries(DISK_TROUBLES));
    this.#s.trace(`--- ${name}`);
    this.#hasTroubledDisk = true;
    const jobs = new FailingJobs(this.#s, this.#random);
    jobs.machine.skewMs = this.#broker.skewMs;
    await jobs.start();
    await this.#messages.add();
    await trouble(this.#s, this.#random, jobs);
    await jobs.finish();
  }

  get #isPaused(): boolean {
    const present = this.#s.cluster.settingsOf(this.#broker);
    return Object.entries(PAUSES).some(([key, value]) => String(present.value(key)) === value);
  }

  #stepClock(): void {
    const stepMs = pick(this.#random, CLOCK_STEPS_MS);
    this.#s.trace(`--- the clock steps by ${stepMs} ms`);
    this.#broker.skewMs += stepMs;
    this.#messages.application.skewMs += stepMs;
  }

  /** Restarts with other settings. Each setting that a refusal names gets its value in `otherwise`. */
  async #change(changes: SettingTexts, otherwise: SettingTexts): Promise<void> {
    const left = { ...changes };
    this.#s.trace(`--- the settings become ${JSON.stringify(changes)}`);
    await this.#changeWhileRunning(changes);
    let refusal = await this.#tryRestart(() => this.#s.cluster.edit(this.#broker, changes));
    while (refusal !== undefined) {
      const text = refusal;
      const key = Object.keys(left).find((name) => new RegExp(`\\b${name}\\b`).test(text));
      assert.ok(key !== undefined, `the refusal names none of ${Object.keys(left)}: ${text}`);
      delete left[key];
      refusal = await this.#tryRestart(() => this.#s.cluster.edit(this.#broker, { [key]: otherwise[key]! }));
    }
  }

  /** Sometimes lets the settings that need no restart take effect for a while first. The broker may refuse them. */
  async #changeWhileRunning(changes: SettingTexts): Promise<void> {
    if (this.#random.int(2) === 0) return;
    for (const { key } of CHANGED_SETTINGS.filter((setting) => setting.live && setting.key in changes)) {
      const body = `${key}=${changes[key]}\n`;
      await attempt(this.#s.operator.requests.ask(addressOf(this.#broker), 'UPDATE_BROKER_CONFIG', null, { body }));
    }
    await this.#s.time.sleep(this.#random.int(20_000));
  }

  async #restart(meanwhile?: () => void): Promise<void> {
    assert.equal(await this.#tryRestart(meanwhile), undefined);
  }

  /** Returns why the start is refused, if it is. */
  async #tryRestart(meanwhile?: () => void): Promise<string | undefined> {
    const s = this.#s;
    const broker = this.#broker;
    if (broker.server !== undefined && this.#random.int(4) === 0) {
      // A kill may lose what the last moment has brought, depending on the settings of the flush.
      await s.time.sleep(2000);
      s.trace('--- the broker is killed');
      broker.end('kill');
      this.#messages.mayRepeat = true;
    } else await broker.stop();
    meanwhile?.();
    const firstLine = s.lines.length;
    const refusal = () => s.lines.slice(firstLine).find((line) => line.includes(`${broker.name} does not start`));
    broker.start();
    // A refused start then goes into the trace, instead of failing the test.
    broker.hasFaultyDisk = true;
    await s.until(() => broker.server ?? refusal());
    broker.hasFaultyDisk = false;
    if (broker.server === undefined) broker.end('kill');
    else await s.until(() => s.operator.areAllRouted().catch(() => false));
    return refusal();
  }
}

/** Returns the settings for each round of a seed. Every pass shuffles them, so that other settings change together. */
function roundsOf(seed: number): Setting[][] {
  const random = new SeededRandom(Math.floor(seed / SEEDS_PER_PASS));
  const shuffled = CHANGED_SETTINGS.map((setting) => ({ setting, place: random.fraction() }))
    .sort((a, b) => a.place - b.place)
    .map(({ setting }) => setting);
  const first = (seed % SEEDS_PER_PASS) * ROUNDS;
  return Array.from({ length: ROUNDS }, (_, round) =>
    shuffled.filter((_, at) => at % (SEEDS_PER_PASS * ROUNDS) === first + round),
  );
}

for (let seed = 0; seed < seedCount(5 * SEEDS_PER_PASS); seed++) {
  const beginning = new SeededRandom(seed).int(8) === 3 ? FINE_TIMER : {};
  const own = CHANGED_SETTINGS.filter(({ key }) => key in beginning);
  const options = { mode: 'single', settings: { ...SETTINGS, ...beginning } } as const;
  scenario(`every waiting message arrives, whatever changes meanwhile (seed ${seed})`, options, (s) =>
    new History(s, seed).run([own, ...roundsOf(seed)].filter(({ length }) => length > 0)),
  );
}
