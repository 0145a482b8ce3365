// Serves RecallMessage, which cancels a delayed message before it is due. RocketMQ calls this RecallMessageActivity.

import { decodeRecallHandle } from '../../message/index.ts';
import { RequestCode } from '../../remoting/index.ts';
import { topicName } from '../messages/names.ts';
import { Code } from '../protocol/codes.ts';
import { expectSuccess, OK, ProxyError } from '../protocol/proxy-error.ts';
import type { RecallMessageRequest, RecallMessageResponse } from '../protocol/types.ts';
import type { Caller, ProxyDependencies } from './proxy-dependencies.ts';
import { checkType } from './send-message.ts';

const TIMEOUT_MS = 2_000;

export async function recallMessage(
  deps: ProxyDependencies,
  { session }: Caller,
  { recallHandle, topic: resource }: RecallMessageRequest,
): Promise<RecallMessageResponse> {
  const topic = topicName(resource);
  await checkType(deps, topic, 'DELAY');
  const handle = decodeRecallHandle(recallHandle);
  if (handle === undefined) throw new ProxyError(Code.INTERNAL_SERVER_ERROR, 'recall handle is invalid');
  const { brokerName } = handle;
  const ext = { topic, recallHandle, producerGroup: topic, bname: brokerName };
  const response = await session.link.ask({ brokerName, code: RequestCode.RECALL_MESSAGE, ext, timeoutMs: TIMEOUT_MS });
  return { status: OK, messageId: expectSuccess(response).ext['msgId'] ?? '' };
}
