// Which topics and groups clients of the proxy may name. RocketMQ: GrpcValidator, Validators.

import { Code } from '../protocol/codes.ts';
import { ProxyError } from '../protocol/proxy-error.ts';
import type { Resource } from '../protocol/types.ts';

const NAME = /^[%|a-zA-Z0-9_-]+$/;
const PATTERN = '^[%|a-zA-Z0-9_-]+$';
const LITE_NAME = /^[a-zA-Z0-9_-]+$/;
const MAX_TOPIC_LENGTH = 127;
const MAX_GROUP_LENGTH = 120;
const SYSTEM_TOPICS: ReadonlySet<string> = new Set([
  'TBW102',
  'SCHEDULE_TOPIC_XXXX',
  'BenchmarkTest',
  'RMQ_SYS_TRANS_HALF_TOPIC',
  'RMQ_SYS_TRACE_TOPIC',
  'RMQ_SYS_TRANS_OP_HALF_TOPIC',
  'TRANS_CHECK_MAX_TIME_TOPIC',
  'SELF_TEST_TOPIC',
  'OFFSET_MOVED_EVENT',
  'CHECKPOINT_TOPIC',
  'RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC',
  'RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC',
]);

/** The last valid names. Calls come in runs. */
let lastTopic: string | undefined;
let lastGroup: string | undefined;

/**
 * Validates a topic and returns its name. The namespace is ignored, as in RocketMQ. @throws ProxyError ILLEGAL_TOPIC
 */
export function topicName(topic: Resource | null | undefined): string {
  const name = topic?.name ?? '';
  const fault = name === lastTopic ? undefined : topicFault(name);
  if (fault !== undefined) throw new ProxyError(Code.ILLEGAL_TOPIC, fault);
  lastTopic = name;
  return name;
}

function topicFault(name: string): string | undefined {
  if (name.trim() === '') return 'The specified topic is blank';
  if (name.length > MAX_TOPIC_LENGTH) return `The specified topic is longer than topic max length ${MAX_TOPIC_LENGTH}.`;
  if (!NAME.test(name)) {
    return `The specified topic[${name}] contains illegal characters, allowing only ${PATTERN}`;
  }
  const isSystem = SYSTEM_TOPICS.has(name) || name.startsWith('rmq_sys_');
  return isSystem ? 'cannot access system topic' : undefined;
}

/** @throws ProxyError ILLEGAL_CONSUMER_GROUP */
export function groupName(group: Resource | null | undefined): string {
  const name = group?.name ?? '';
  const fault = name === lastGroup ? undefined : groupFault(name);
  if (fault !== undefined) throw new ProxyError(Code.ILLEGAL_CONSUMER_GROUP, fault);
  lastGroup = name;
  return name;
}

function groupFault(name: string): string | undefined {
  if (name.trim() === '') return 'the specified group is blank';
  if (name.length > MAX_GROUP_LENGTH) {
    return `the specified group[${name}] is longer than group max length: ${MAX_GROUP_LENGTH}.`;
  }
  if (!NAME.test(name)) return `the specified group[${name}] contains illegal characters, allowing only ${PATTERN}`;
  return name.startsWith('CID_RMQ_SYS_') ? 'cannot use system consumer group' : undefined;
}

/** @throws ProxyError ILLEGAL_LITE_TOPIC */
export function checkLiteTopic(name: string, longest: number): void {
  const refuse = (text: string): never => {
    throw new ProxyError(Code.ILLEGAL_LITE_TOPIC, text);
  };
  if (name.trim() === '') refuse('lite topic cannot be the char sequence of whitespace');
  if (Buffer.byteLength(name) > longest) refuse(`lite topic exceed the max size ${longest}`);
  if (!LITE_NAME.test(name)) {
    refuse('lite topic can only contain alphanumeric characters, hyphens(-), and underscores(_)');
  }
}
