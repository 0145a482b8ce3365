// Refuses requests for features that Gantry lacks. Each refusal names the feature, so the cause is clear.

import { type Request, RequestCode, ResponseCode } from '../../remoting/index.ts';
import type { HandlerRegistry } from '../requests/handler-registry.ts';

type Name = keyof typeof RequestCode;

const MISSING: Readonly<Record<string, readonly Name[]>> = {
  'broker containers': ['ADD_BROKER', 'REMOVE_BROKER'],
};

export function registerMissingAdmin(registry: HandlerRegistry): void {
  for (const [thing, names] of Object.entries(MISSING)) {
    for (const name of names) {
      const remark = `${name} is not supported: Gantry has no ${thing}`;
      const refuse = (request: Request): void => request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, remark);
      registry.register(RequestCode[name], refuse);
    }
  }
}
