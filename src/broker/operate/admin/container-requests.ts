// Refuses the requests that belong to a broker container, and says where they go.

import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { HandlerRegistry } from '../../base/requests/handler-registry.ts';

export function refuseContainerRequests(registry: HandlerRegistry): void {
  for (const name of ['ADD_BROKER', 'REMOVE_BROKER'] as const) {
    const remark = `${name} is not supported by a broker: send it to the port of gantry container`;
    registry.register(RequestCode[name], (request) => request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, remark));
  }
}
