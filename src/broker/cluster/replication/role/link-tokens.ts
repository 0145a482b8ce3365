// The requests with which a slave checks that it is connected to its own master (ha/master-proof.ts).

import { TOKEN_BYTES, type Witness } from '../../../../cluster/replication/ha/index.ts';
import type { Random } from '../../../../common/index.ts';
import { type ExtFields, type Request, ResponseCode } from '../../../../remoting/index.ts';
import type { PeerBroker } from './peer-broker.ts';

/**
 * A master that answers with one of these codes has no token for this slave, and may still serve its log. RocketMQ 4
 * lacks the request, and its access control refuses a user with a system error.
 */
const REFUSALS = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ResponseCode.NO_PERMISSION, ResponseCode.SYSTEM_ERROR];

/** Returns the fields for an answer to EXCHANGE_BROKER_HA_INFO. */
export function tokenFields(
  { header }: Request,
  random: Random,
  ha: { takeToken(token: Uint8Array): boolean },
): ExtFields {
  const sent = header.get('gantrySentToken');
  if (sent !== undefined) return { gantryHasToken: ha.takeToken(Buffer.from(sent, 'hex')) };
  if (!header.bool('gantryAskToken', false)) return {};
  return { gantryToken: Buffer.from(Array.from({ length: TOKEN_BYTES }, () => random.int(256))).toString('hex') };
}

export function witnessOf(master: PeerBroker): Witness {
  return {
    async newToken() {
      const { ext } = await master.ask('EXCHANGE_BROKER_HA_INFO', { gantryAskToken: true }, undefined, REFUSALS);
      const token = Buffer.from(ext['gantryToken'] ?? '', 'hex');
      return token.length === TOKEN_BYTES ? token : undefined;
    },
    async hasReceived(token) {
      const gantrySentToken = Buffer.from(token).toString('hex');
      return (await master.ask('EXCHANGE_BROKER_HA_INFO', { gantrySentToken })).ext['gantryHasToken'] === 'true';
    },
  };
}
