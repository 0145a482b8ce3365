// Lets a dashboard in another process ask this broker for its part of a page. The code for that is loaded at the first
// request, so a broker that nobody watches only keeps the history of its rates.
//
// The request has the fields `part` and `visitorIp`, and the user's values as a JSON object in its body. Under ACL
// it is signed with the user's own key, and this broker's permissions for that user decide. A refusal has the field
// `status`.

import { isIP } from 'node:net';
import type { Broker } from '../../../broker/index.ts';
import { attempt, type Clock, errorText, isRecord } from '../../../common/index.ts';
import {
  type Request,
  RequestCode,
  ResponseCode,
  requestRow,
  splitAddress,
  withBodyLimit,
} from '../../../remoting/index.ts';
import { Input, Refusal } from './input.ts';
import type { Parts } from './parts.ts';
import { RateHistory } from './rate-history.ts';
import { User } from './user.ts';

const CODE = RequestCode.GANTRY_DASHBOARD_PART;

/** Returns the function that must be called when the broker stops. */
export function serveParts(broker: Broker, clock: Clock): () => void {
  const history = new RateHistory(broker.internals.stats, clock);
  let parts: Promise<Parts> | undefined;

  const answer = async (request: Request): Promise<unknown> => {
    const { access } = broker;
    // If this request were on the whitelist, its signature would not be checked, and anybody could claim to be any
    // user.
    if (access.config.authentication.whitelist.has(String(CODE)) && access.enabled) {
      throw new Refusal(403, `The request ${CODE} must not be in authenticationWhitelist.`);
    }
    const { host, port } = splitAddress(request.channel.remoteAddress);
    const ip = request.header.get('visitorIp') ?? host;
    if (isIP(ip) === 0) throw new Refusal(400, 'visitorIp must be an IP address.');
    const username = access.enabled ? (request.header.get('AccessKey') ?? '') : 'operator';
    const user = new User(
      access,
      { user: username, password: '' },
      { ip, port, via: access.trustsProxy(host) ? undefined : host },
    );
    const name = request.header.get('part') ?? '';
    const input = inputOf(request);
    parts ??= import('./parts.ts').then(({ Parts }) => new Parts(broker, clock, history));
    return (await parts).run(name, input, user);
  };

  const handle = (request: Request): void => {
    const answered = answer(request);
    const responder = request.defer();
    answered.then(
      (value) => responder.respond(ResponseCode.SUCCESS, null, null, Buffer.from(JSON.stringify(value))),
      (error) =>
        responder.respond(ResponseCode.SYSTEM_ERROR, errorText(error), {
          status: error instanceof Refusal ? error.status : undefined,
        }),
    );
  };
  broker.server.register(CODE, withBodyLimit(handle, requestRow(CODE).maxBodyBytes));
  return () => history.stop();
}

function inputOf(request: Request): Input {
  // The parser's error is not passed on, because it could quote a message's body.
  const values: unknown = attempt(() => JSON.parse(Buffer.from(request.bodyCopy()).toString()));
  if (isRecord(values)) return new Input(Object.entries(values));
  throw new Refusal(400, 'The body must be a JSON object.');
}
