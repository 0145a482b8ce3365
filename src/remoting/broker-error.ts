import { checkArgument, GantryError, is } from '../common/index.ts';
import { ResponseCode } from './codes.ts';
import type { RemotingResponse } from './types.ts';

/** Returns RocketMQ's name for a response code, or the number if it has none. */
function responseName(code: number): string {
  for (const [name, value] of Object.entries(ResponseCode)) if (value === code) return name;
  return String(code);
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
    super(
      'RESPONSE',
      `${what}: ${address} answered ${response.code} ${name}${remark === '' ? '' : `: ${remark}`}${note}`,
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
