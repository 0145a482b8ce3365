// Registers the requests with which an operator acts on single messages.

import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { HandlerRegistry } from '../../base/requests/handler-registry.ts';
import { type CancelContext, cancelDelayed } from './cancel-delayed.ts';
import { deadLetterHead, type MoveContext } from './dead-letter-head.ts';
import { type ReplayContext, replayDeadLetter } from './pop-replay.ts';
import { replayTarget } from './replay-target.ts';

export function registerOneMessage(
  registry: HandlerRegistry,
  context: CancelContext & MoveContext & ReplayContext,
): void {
  registry.register(RequestCode.GANTRY_DEAD_LETTER_MESSAGE, (request) => deadLetterHead(context, request));
  registry.register(RequestCode.GANTRY_CANCEL_MESSAGE, (request) => cancelDelayed(context, request));
  registry.register(RequestCode.GANTRY_REPLAY_DEAD_LETTER, (request) => replayDeadLetter(context, request));
  registry.register(RequestCode.GANTRY_GET_REPLAY_TARGET, (request) => {
    const target = replayTarget(context, request.header.required('group'), request.header.required('origin'));
    request.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(target)));
  });
}
