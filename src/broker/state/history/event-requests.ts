// Answers the requests about the history of events (docs/operate/monitoring.md): to read it, to acknowledge losses, and
// to silence a group.

import { isLoss, type RecordedEvent } from '../../../common/index.ts';
import { type Request, RequestCode, type Responder, ResponseCode } from '../../../remoting/index.ts';
import { answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import { senderOf } from '../../base/requests/sender.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { chooseEvents, type EventQuery } from './event-query.ts';

type Context = Pick<BrokerContext, 'consumers' | 'groups' | 'history' | 'logger'>;

export function registerEventRequests(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.GANTRY_GET_EVENTS, (request) => {
    const { history } = context;
    answer(request, {
      events: chooseEvents(history.all(), queryOf(request)),
      completeSinceMs: history.completeSinceMs,
    });
  });
  registry.register(RequestCode.GANTRY_ACKNOWLEDGE_LOSSES, (request) => acknowledge(context, request));
  registry.register(RequestCode.GANTRY_SILENCE_GROUP, (request) => silence(context, request));
}

function queryOf({ header }: Request): EventQuery {
  return {
    sinceMs: header.longOr('sinceMs', 0),
    untilMs: header.longOr('untilMs', Number.MAX_SAFE_INTEGER),
    topic: header.get('topic'),
    group: header.get('group'),
    kinds: header.get('kinds')?.split(','),
    ids: header.get('ids')?.split(','),
    isOpen: header.bool('open', false),
  };
}

function answer(responder: Pick<Responder, 'respond'>, body: unknown): void {
  responder.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(body)));
}

function answerWhenSaved({ history }: Context, request: Request, events: readonly RecordedEvent[]): void {
  answerLater(request, async (responder) => {
    await history.saved();
    answer(responder, { events });
  });
}

function acknowledge(context: Context, request: Request): void {
  const { history, logger } = context;
  const by = senderOf(request);
  const losses = chooseEvents(history.open().filter(isLoss), queryOf(request));
  if (losses.length > 0) logger.info(`${by} acknowledges the losses ${losses.map(({ id }) => id).join(', ')}`);
  answerWhenSaved(
    context,
    request,
    losses.map((loss) => history.close(loss, by)),
  );
}

function silence(context: Context, request: Request): void {
  const { consumers, groups, history } = context;
  const group = request.header.required('group');
  const by = senderOf(request);
  const ofGroup = (): RecordedEvent[] => history.open().filter((event) => event.group === group);
  if (request.header.bool('undo', false)) {
    const ended = ofGroup().flatMap((event) => (isLoss(event) ? [] : history.close(event, by)));
    return answerWhenSaved(context, request, ended);
  }
  if (!groups.has(group)) refuse(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group ${group} does not exist`);
  if (consumers.find(group)?.channels.size) {
    refuse(ResponseCode.SYSTEM_ERROR, `group ${group} is not abandoned: a consumer of it is connected`);
  }
  const text =
    'The group is not reported until one of its consumers connects. What it loses meanwhile is counted here.';
  history.record({ kind: 'silenced', group, by, text });
  answerWhenSaved(
    context,
    request,
    ofGroup().map((event) => (isLoss(event) ? history.close(event, by) : event)),
  );
}
