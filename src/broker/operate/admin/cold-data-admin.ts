// These admin requests show and change the limits for reading old data, and read-ahead. RocketMQ has them in
// AdminBrokerProcessor.

import { decodeProperties, parseProperties } from '../../../common/config/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { answerJson, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';

type Context = Pick<BrokerContext, 'coldData' | 'logger' | 'store'>;

/** As in RocketMQ, these are the values of MADV_NORMAL and MADV_RANDOM for madvise. */
const READ_AHEAD = 0;
const READ_AT_RANDOM = 1;

export function registerColdDataAdmin(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.UPDATE_COLD_DATA_FLOW_CTR_CONFIG, (request) => setThresholds(context, request));
  registry.register(RequestCode.REMOVE_COLD_DATA_FLOW_CTR_CONFIG, (request) => {
    context.coldData.removeThreshold(Buffer.from(request.bodyCopy()).toString('utf8'));
    request.respond(ResponseCode.SUCCESS);
  });
  registry.register(RequestCode.GET_COLD_DATA_FLOW_CTR_INFO, (request) => {
    // The fields keep the order in which RocketMQ sets them, because mqadmin shows them in that order.
    answerJson(request, new Map(Object.entries(context.coldData.info())));
  });
  registry.register(RequestCode.SET_COMMITLOG_READ_MODE, (request) => setReadMode(context, request));
}

/** Each line of the body is `group=bytes`. As in RocketMQ, a value that is not a number is logged and skipped. */
function setThresholds(context: Context, request: Request): void {
  const from = request.channel.remoteAddress;
  for (const { key, value } of parseProperties(decodeProperties(request.bodyCopy()).text, 'the request')) {
    const bytes = Number(value);
    if (/^-?\d+$/.test(value) && Number.isSafeInteger(bytes)) context.coldData.setThreshold(key, bytes);
    else context.logger.warn(`the threshold of cold reads for ${key} is no number: ${value} (request of ${from})`);
  }
  request.respond(ResponseCode.SUCCESS);
}

function setReadMode(context: Context, request: Request): void {
  const text = request.header.get('READ_AHEAD_MODE') ?? request.header.get('readAheadMode') ?? '';
  if (!/^-?\d+$/.test(text)) refuse(ResponseCode.SYSTEM_ERROR, 'set commitlog readahead mode failed');
  const mode = Number(text);
  if (mode !== READ_AHEAD && mode !== READ_AT_RANDOM) {
    refuse(ResponseCode.INVALID_PARAMETER, 'set commitlog readahead mode param value error');
  }
  context.store.config.dataReadAheadEnable = mode === READ_AHEAD;
  request.respond(ResponseCode.SUCCESS, `set commitlog readahead mode success, mode: ${mode}`);
}
