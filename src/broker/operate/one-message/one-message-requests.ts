// Registers the requests with which an operator acts on single messages.

import { isSlaveRole } from '../../../common/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { HandlerRegistry } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { SendDeduplication } from '../../produce/send/send-deduplication.ts';
import { type CancelContext, cancelDelayed } from './cancel-delayed.ts';
import { deadLetterHead, type MoveContext } from './dead-letter-head.ts';
import { type ReplayContext, replayDeadLetter } from './pop-replay.ts';
import { replayTarget } from './replay-target.ts';

export function registerOneMessage(
  registry: HandlerRegistry,
  context: CancelContext & MoveContext & ReplayContext & Pick<BrokerContext, 'replayed'>,
  deduplication: SendDeduplication | undefined,
): void {
  registry.register(RequestCode.GANTRY_DEAD_LETTER_MESSAGE, (request) => deadLetterHead(context, request));
  registry.register(RequestCode.GANTRY_CANCEL_MESSAGE, (request) => cancelDelayed(context, request, deduplication));
  registry.register(RequestCode.GANTRY_REPLAY_DEAD_LETTER, (request) => replayDeadLetter(context, request));
  registry.register(RequestCode.GANTRY_GET_REPLAY_TARGET, (request) => {
    const { replayed, store } = context;
    const group = request.header.required('group');
    const queueId = request.header.intOr('queueId', -1);
    // Adding nothing drops the entries that the replay's offset has passed.
    if (queueId >= 0 && !isSlaveRole(store.config.brokerRole)) replayed.add(group, queueId, []);
    const target = {
      ...replayTarget(context, group, request.header.required('origin')),
      replayed: queueId < 0 ? undefined : [...replayed.singles(group, queueId).values()],
    };
    request.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(target)));
  });
}
