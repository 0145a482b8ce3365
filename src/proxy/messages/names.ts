// Checks which topics and groups clients of the proxy may name. In RocketMQ, see GrpcValidator and Validators.

import { isSystemGroup, isSystemTopic, LEGAL_NAME, MAX_GROUP_LENGTH, MAX_TOPIC_LENGTH } from '../../protocol/index.ts';
import { Code } from '../protocol/codes.ts';
import { ProxyError } from '../protocol/proxy-error.ts';
import type { Resource } from '../protocol/types.ts';

const LITE_NAME = /^[a-zA-Z0-9_-]+$/;

/** The last valid names. The next call usually has the same ones, and then skips the check. */
let lastTopic: string | undefined;
let lastGroup: string | undefined;

/**
 * Validates a topic and returns its name. The namespace is ignored, as in RocketMQ.
 * @throws ProxyError ILLEGAL_TOPIC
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
  if (!LEGAL_NAME.test(name)) {
    return `The specified topic[${name}] contains illegal characters, allowing only ${LEGAL_NAME.source}`;
  }
  return isSystemTopic(name) ? 'cannot access system topic' : undefined;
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
  if (!LEGAL_NAME.test(name)) {
    return `the specified group[${name}] contains illegal characters, allowing only ${LEGAL_NAME.source}`;
  }
  return isSystemGroup(name) ? 'cannot use system consumer group' : undefined;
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
