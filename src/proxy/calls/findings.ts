// Reports, in the log and to `gantry doctor`, the clients and messages that the proxy can't serve as they expect.

import type { Brokers } from '../brokers/brokers.ts';
import type { StoredRecord } from '../messages/stored-records.ts';

/** Clients send a heartbeat every ten seconds, and each one renews the finding. */
const NAMESPACE_MS = 120_000;
/** A lasting cause renews this with each receive. One pop that a failover has held up must not alarm for long. */
const LATE_POPS_MS = 20_000;
const UNREADABLE_MS = 600_000;
/** Clients can choose a namespace of any length, so it is truncated to this. */
const MAX_NAMESPACE_LENGTH = 128;

/**
 * As RocketMQ does, the proxy ignores namespaces. Making the namespace part of topic names would hide the messages that
 * such clients have stored so far.
 */
export function reportNamespace(brokers: Brokers, namespace: string): void {
  const name = namespace.slice(0, MAX_NAMESPACE_LENGTH);
  brokers.report({
    id: 'namespace-ignored',
    subject: name,
    severity: 'warning',
    text:
      `gRPC clients use the namespace ${JSON.stringify(name)}, but namespaces provide no isolation: ` +
      'these clients share topics and groups with the clients of all other namespaces.',
    advice:
      'Leave the namespace empty, and put it into the names of topics and groups instead, as in NAMESPACE%orders.',
    forMs: NAMESPACE_MS,
  });
}

export function reportLatePops(brokers: Brokers, brokerName: string): void {
  brokers.report({
    id: 'pops-too-late',
    subject: brokerName,
    severity: 'warning',
    text:
      `gRPC consumers get no messages from ${brokerName}, because by that broker's clock their ` +
      'long-polling requests have already timed out when it handles them.',
    advice: "Check whether that broker is overloaded, or whether its clock is ahead of the proxy's.",
    forMs: LATE_POPS_MS,
  });
}

/** `outcome` is a sentence that says what became of the message. */
export function reportUnreadable(brokers: Brokers, topic: string, record: StoredRecord, outcome: string): void {
  const id = record.messageId.toString();
  brokers.report({
    id: 'body-not-decoded',
    subject: id,
    severity: 'warning',
    text: `Message ${id} of ${topic} was not given to a gRPC consumer, because ${record.bodyFault}. ${outcome}`,
    advice: 'Check how its producer compresses bodies. The stored bytes are unchanged.',
    forMs: UNREADABLE_MS,
  });
}
