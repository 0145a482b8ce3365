// Works around Java's broadcasting push consumer before 5.2, which ignores the answer PULL_OFFSET_MOVED: it drops the
// queue, and later resumes at the offset in its local file. So the broker instead tells such a client to pull again
// immediately from the new offset, which it does. The client's file keeps the old offset until the client has consumed
// past that offset, and a restart before then would skip messages. A finding warns about that.

import { type Findings, newMap, removeInner } from '../../../common/index.ts';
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
  /**
   * The outdated offsets that each rewound client still has in its local file, by connection, by topic and group, and
   * by queue id.
   */
  readonly #stale = new WeakMap<Channel, Map<string, Map<number, number>>>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /**
   * Called for a pull that is redirected to the offset `target`. Returns whether its client is an old Java broadcasting
   * consumer, which would ignore the usual answer. If such a client is rewound, a finding is raised.
   */
  forgetsMove(channel: Channel, wants: PullWants, target: number): boolean {
    const { group, offset, queueId, topic } = wants;
    const online = this.#deps.consumers.find(group);
    const client = online?.channels.get(channel);
    if (!online?.isBroadcasting || online.behaviour.consumeType !== 'CONSUME_PASSIVELY') return false;
    if (client?.language !== 'JAVA' || client.version >= PeerVersion.V5_2_0) return false;
    if (target >= offset) return true;
    const subject = subjectOf(channel, wants);
    const stale = this.#stale.getOrInsertComputed(channel, newMap);
    stale.getOrInsertComputed(subject, newMap).set(queueId, offset);
    this.#deps.findings.raise({
      id: FINDING,
      severity: 'warning',
      subject,
      group,
      topic,
      text:
        `Client ${client.clientId} of group ${group} was rewound in ${topic}, but its local offset file still ` +
        "has the old, higher offsets, as is usual for Java's broadcasting consumers before 5.2. " +
        'If the client restarts before it has consumed past those offsets, it skips messages.',
      advice: 'Keep the client running, or correct offsets.json under .rocketmq_offsets while it is stopped.',
      forMs: NAMED_MS,
    });
    return true;
  }

  /**
   * Called for every pull that is served at the offset it asked for. Once a rewound broadcasting client has passed all
   * outdated offsets in its local file, this clears the warning that it may skip messages.
   */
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
