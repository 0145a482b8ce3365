// Before 5.2, Java's broadcasting push consumer forgets a move: it drops the queue, and takes it up again at the offset in
// its file. So it is told to pull again at once from the new offset, which it does. Its file keeps the old offset until it
// has passed that, and a restart before then would skip messages. A finding says so.

import { type Findings, innerMap, removeInner } from '../../../common/index.ts';
import { type Channel, PeerVersion } from '../../../remoting/index.ts';
import type { ConsumerManager } from '../../state/client/consumer-manager.ts';
import { NAMED_MS } from '../../state/offset/limit-rules.ts';
import type { PullWants } from './pull.ts';

interface Dependencies {
  readonly consumers: ConsumerManager;
  readonly findings: Findings;
}

const FINDING = 'consumers-may-skip';

export class OldBroadcasters {
  readonly #deps: Dependencies;
  /** The offsets in each moved client's file, by the subject of its finding and the queue. */
  readonly #stale = new WeakMap<Channel, Map<string, Map<number, number>>>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** Is called for a pull that is moved to `target`. Returns whether its client would forget that. */
  forgetsMove(channel: Channel, wants: PullWants, target: number): boolean {
    const { group, offset, queueId, topic } = wants;
    const online = this.#deps.consumers.find(group);
    const client = online?.channels.get(channel);
    if (!online?.isBroadcasting || online.behaviour.consumeType !== 'CONSUME_PASSIVELY') return false;
    if (client?.language !== 'JAVA' || client.version >= PeerVersion.V5_2_0) return false;
    if (target >= offset) return true;
    const subject = subjectOf(channel, wants);
    const stale = this.#stale.get(channel) ?? new Map<string, Map<number, number>>();
    this.#stale.set(channel, stale);
    innerMap(stale, subject).set(queueId, offset);
    this.#deps.findings.raise({
      id: FINDING,
      severity: 'warning',
      subject,
      group,
      topic,
      text: `Client ${client.clientId} of group ${group} is moved back in ${topic}, but keeps its old offsets in its file, as Java's broadcasting consumers before 5.2 do. If it restarts before it has passed them, it skips messages.`,
      advice: 'Keep it running, or correct offsets.json under .rocketmq_offsets while it is stopped.',
      forMs: NAMED_MS,
    });
    return true;
  }

  /** Is called for every other pull. */
  pulled(channel: Channel, wants: PullWants): void {
    const stale = this.#stale.get(channel);
    if (!stale?.size) return;
    const subject = subjectOf(channel, wants);
    if (wants.offset < (stale.get(subject)?.get(wants.queueId) ?? Infinity)) return;
    removeInner(stale, subject, wants.queueId);
    if (!stale.has(subject)) this.#deps.findings.clear(FINDING, subject);
  }
}

function subjectOf({ remoteAddress }: Channel, { group, topic }: PullWants): string {
  return `${topic}@${group} at ${remoteAddress}`;
}
