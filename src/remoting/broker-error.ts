import { checkArgument, GantryError, is } from '../common/index.ts';
import { RequestCode, ResponseCode } from './codes.ts';
import type { RemotingResponse } from './types.ts';

/** Returns RocketMQ's name for a response code, or the number if it has none. */
function responseName(code: number): string {
  for (const [name, value] of Object.entries(ResponseCode)) if (value === code) return name;
  return String(code);
}

/** Name servers of every version answer these, and a client or tool begins with one of them. */
const NAME_SERVER_REQUESTS: readonly number[] = [
  RequestCode.GET_ROUTEINFO_BY_TOPIC,
  RequestCode.GET_BROKER_CLUSTER_INFO,
  RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER,
  RequestCode.GET_NAMESRV_CONFIG,
  RequestCode.GET_KV_CONFIG,
  RequestCode.GET_KVLIST_BY_NAMESPACE,
  RequestCode.PUT_KV_CONFIG,
  RequestCode.DELETE_KV_CONFIG,
];
const NO_NAME_SERVER =
  " (this address is no name server, but perhaps a broker or a proxy; a name server's default port is 9876)";

/** Returns the code of the request if the server has answered that it does not know that code. */
export function unsupportedRequest({ code, remark }: Pick<RemotingResponse, 'code' | 'remark'>): number | undefined {
  const found = code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED && / request type (\d+) not/.exec(remark ?? '');
  return found ? Number(found[1]) : undefined;
}

/**
 * A broker or name server has refused a request. `code` is always `RESPONSE`, and `responseCode` is the number in the
 * answer.
 */
export class BrokerError extends GantryError {
  /** The text that came with the refusal. It may be empty. */
  readonly remark: string;
  /** The `ip:port` of the server that refused. */
  readonly address: string;

  /** `what` names the request that the server at `address` has refused with `response`. */
  constructor(
    what: string,
    address: string,
    response: Pick<RemotingResponse, 'code' | 'remark'> & Partial<RemotingResponse>,
    note = '',
  ) {
    checkArgument('what', what ?? '', is.text);
    checkArgument('address', address ?? '', is.text);
    checkArgument('response.code', response?.code, is.finite);
    const remark = checkArgument('response.remark', response.remark ?? '', is.text);
    const name = responseName(response.code);
    const ending = NAME_SERVER_REQUESTS.includes(unsupportedRequest(response) ?? -1) ? NO_NAME_SERVER : note;
    super(
      'RESPONSE',
      `${what}: ${address} answered ${response.code} ${name}${remark === '' ? '' : `: ${remark}`}${ending}`,
      {
        responseCode: response.code,
      },
    );
    this.name = 'BrokerError';
    this.remark = remark;
    this.address = address;
  }

  /** @internal Returns a new error with `note` appended to its text. */
  withNote(note: string): BrokerError {
    const copy = new BrokerError('', this.address, { code: this.responseCode!, remark: this.remark });
    copy.message = `${this.message}${note}`;
    copy.stack = String(this.stack).replace(this.message, () => copy.message);
    return copy;
  }
}
