// Measures sends over very many queues, and Gantry's start after a kill at the end of each turn. A second Gantry sees
// an old kernel version, so it syncs its files one by one, as on RHEL 9 and Ubuntu 22.04.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Topics, topicNames } from '../../src/cli/bench/index.ts';
import { openFileLimit } from '../../src/common/index.ts';
import { GantrySystem } from '../../test/interop/gantry-system.ts';
import type { System } from '../../test/interop/system.ts';
import { drive } from '../load/drive.ts';
import { createAll, startTimed, untilDispatched } from '../load/requests.ts';
import { inTurns, warmUp } from '../method/rounds.ts';
import { SharedBroker } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import { type Figures, SEND, sendFigures } from '../throughput/workloads.ts';

const TOPICS = 100;
const QUEUES = 200;
/** Java keeps the file of each queue open, and needs up to this many descriptors for all else. */
const OTHER_DESCRIPTORS = 600;

export async function measureManyQueues(deps: RowDependencies): Promise<WorkloadResult> {
  const { base, effort, isQuick, ports, say, systems } = deps;
  const launcher = ['setarch', '--uname-2.6', process.execPath];
  const subjects = [...systems, new GantrySystem(ports, join(base, 'old-kernel'), undefined, launcher)].map(
    (system, i) => new Subject(system, join(base, `store-many-${i}`), isQuick ? 8 : QUEUES),
  );
  try {
    for (const subject of subjects) await subject.prepare(deps);
    const rounds = await inTurns(subjects, effort.rounds, async (subject) => {
      const figures = await subject.turn(effort.seconds);
      say(`many-queues, broker ${subjects.indexOf(subject) + 1}: ${JSON.stringify(figures)}`);
      return figures;
    });
    const title = `${effort.seconds} s of sends over many queues, then kill -9`;
    const others = { 'without syncfs': rounds.pop()! };
    return { name: 'many-queues', title, others, gantry: rounds.pop()!, java: rounds.pop() ?? [] };
  } finally {
    for (const subject of subjects) await subject.remove();
  }
}

class Subject {
  readonly #system: System;
  readonly #storeDir: string;
  readonly #topics: Topics;
  #broker: SharedBroker | undefined;
  #accepted = 0;

  constructor(system: System, storeDir: string, queues: number) {
    const most = system.kind === 'java' ? (openFileLimit() ?? Infinity) - OTHER_DESCRIPTORS : Infinity;
    this.#system = system;
    this.#storeDir = storeDir;
    this.#topics = { topic: 'BenchMany', topics: TOPICS, queues: Math.min(queues, Math.floor(most / TOPICS)) };
  }

  async prepare(deps: RowDependencies): Promise<void> {
    await this.#start();
    const broker = this.#broker!;
    await broker.run(async () => {
      await createAll(broker.addr, this.#topics);
      const seconds = broker.warmSeconds(deps.effort.jvmWarmSeconds, 1);
      await warmUp(`many-queues ${broker.kind}`, seconds, (window) => this.#send(window), deps);
    });
  }

  /** A JVM is not killed, since it would need another warm-up. */
  async turn(seconds: number): Promise<Figures> {
    const broker = this.#broker!;
    const isKilled = broker.kind === 'gantry';
    const figures = await broker.run(async () => {
      const sent = await this.#send(seconds);
      if (!isKilled) return sent;
      await broker.remove();
      return { ...sent, 'first send ms': await this.#start() };
    });
    const { addr } = this.#broker!;
    await this.#broker!.run(() => untilDispatched(addr, topicNames(this.#topics), this.#topics.queues, this.#accepted));
    return { ...figures, queues: TOPICS * this.#topics.queues };
  }

  async remove(): Promise<void> {
    await this.#broker?.remove();
    // The queues stay until the run ends, because ext4 creates files slowly after a mass deletion.
    for (const folder of ['commitlog', 'index']) rmSync(join(this.#storeDir, folder), { recursive: true, force: true });
  }

  async #start(): Promise<number> {
    const { broker, firstSendMs } = await startTimed(this.#system, this.#storeDir);
    this.#broker = new SharedBroker([broker], () => broker.kill());
    return firstSendMs;
  }

  async #send(seconds: number): Promise<Figures> {
    const { addr, pid } = this.#broker!;
    const sends = { ...SEND, ...this.#topics, size: 256, keys: true, mixQueues: true };
    const driven = await drive('send', { ...sends, addr, pid, seconds, warmup: 0 }, undefined);
    this.#accepted += driven.accepted;
    return sendFigures(driven);
  }
}
