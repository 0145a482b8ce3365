// Routes for remoting clients, with the proxy's address in place of each broker's. RocketMQ: GetTopicRouteActivity.

import {
  addressText,
  type Channel,
  type Request,
  ResponseCode,
  splitAddress,
  toJsonBytes,
} from '../../remoting/index.ts';

const FAQ = 'See https://rocketmq.apache.org/docs/bestPractice/06FAQ for further details.';

/** The address to advertise: `host`, or if that is empty, the address that the client connected to. */
export function proxyAddress(channel: Channel, host: string): string {
  const came = splitAddress(channel.localAddress);
  return addressText(host === '' ? came.host : host, came.port);
}

export function respondRoute(request: Pick<Request, 'respond'>, route: object): void {
  request.respond(ResponseCode.SUCCESS, null, null, toJsonBytes(route));
}

/** In the words of a name server. */
export function respondNoRoute(request: Pick<Request, 'respond'>, topic: string): void {
  const remark = `No topic route info in name server for the topic: ${topic}\n${FAQ}`;
  request.respond(ResponseCode.TOPIC_NOT_EXIST, remark);
}
