// Producers that retry, and know all name servers. While a connected majority exists, the sends of each must succeed
// again within a stated time, with no help from the operator.
//
// Producers with default settings, which retry and know all name servers, live through the whole history. Each must get
// `SEND_OK` within the limits of recovery, even while the fault still lasts. That time is measured from the beginning
// again only if the operator takes a step that `doctor` has asked for.
//
// After the last fault of any episode, a send must succeed within 40 s. That includes the 20 s for which a master with
// a fixed role waits for its slave. If a disk or a slave's link stays slow, the group has 25 s to work around it, and
// after that no send may take 250 ms.
//
// With the timeouts of `gantry cluster init`, a round trip of 30 ms with 1 % loss, or a pause of 2 s, must cause no
// election.

import assert from 'node:assert/strict';
import { Producer } from '../../../src/client/index.ts';
import { errorText } from '../../../src/common/index.ts';
import type { Cluster } from './cluster.ts';
import { Machine, type Surroundings } from './machine.ts';
import { createTopic } from './model/feature.ts';
import { defaultClientOptionsOf, type Operator } from './operator.ts';

const TOPIC = 'pulse';
const PAUSE_MS = 200;
const QUICK_MS = 250;

export class Liveness {
  readonly machine: Machine;
  /** The longest time without a successful send, for each kind of fault. */
  readonly longest: Record<string, number> = {};
  readonly #cluster: Cluster;
  readonly #around: Surroundings;
  readonly #producers: Producer[] = [];
  #excusedAt = 0;

  constructor(cluster: Cluster, around: Surroundings) {
    this.#cluster = cluster;
    this.#around = around;
    this.machine = new Machine('producers', '10.0.3.3', around);
  }

  /** Which name server a client asks first is a matter of chance, so there are as many producers as name servers. */
  async start(operator: Operator): Promise<void> {
    await createTopic({ operator }, TOPIC, 1);
    const options = defaultClientOptionsOf(this.#cluster, this.machine, this.machine.boot());
    for (const { name } of this.#cluster.nameServers) {
      this.#producers.push(new Producer({ ...options, group: 'pulse', instanceName: name }));
    }
    await Promise.all(this.#producers.map((producer) => producer.start()));
    await this.expectSends('the start', 10_000);
  }

  /** Starts the time anew, because the operator has done what `doctor` asks for. */
  excuse(): void {
    this.#excusedAt = this.#around.time.elapsed;
  }

  /** Resolves when sends have been quick for `forMs`. @throws if one is slow or fails after `limitMs`. */
  async expectQuickSends(cause: string, limitMs: number, forMs: number): Promise<void> {
    const { time } = this.#around;
    const startedAt = time.elapsed;
    for (let quickSince = startedAt; time.elapsed - quickSince < forMs; await time.sleep(PAUSE_MS)) {
      const sentAt = time.elapsed;
      const sent = this.#producers[0]!.send({ topic: TOPIC, body: 'pulse' });
      const outcome = await sent.then(({ status }) => status, errorText);
      const ms = Math.round(time.elapsed - sentAt);
      if (outcome === 'SEND_OK' && ms < QUICK_MS) continue;
      quickSince = time.elapsed;
      assert.ok(quickSince - startedAt < limitMs, `${limitMs} ms after "${cause}", a send takes ${ms} ms: ${outcome}`);
    }
  }

  /** Resolves when each producer has had an acknowledgement. @throws if that takes longer than `limitMs`. */
  async expectSends(cause: string, limitMs: number): Promise<void> {
    const { time, trace } = this.#around;
    const startedAt = time.elapsed;
    const waited = (): number => Math.round(time.elapsed - Math.max(startedAt, this.#excusedAt));
    const insist = async (producer: Producer): Promise<void> => {
      for (let failure = 'none'; ; await time.sleep(PAUSE_MS)) {
        const outcome = await producer.send({ topic: TOPIC, body: 'pulse' }).then(({ status }) => status, errorText);
        if (outcome !== 'SEND_OK') failure = outcome;
        assert.ok(waited() <= limitMs, `no send works within ${limitMs} ms after "${cause}". Last failure: ${failure}`);
        if (outcome === 'SEND_OK') return;
        trace?.(`a producer fails: ${failure}`);
      }
    };
    await Promise.all(this.#producers.map(insist));
    trace?.(`sends work ${waited()} ms after "${cause}"`);
    this.longest[cause] = Math.max(this.longest[cause] ?? 0, waited());
  }
}
