// Checks that the settings of a DLedger group agree with each other.

import { GantryError } from '../index.ts';
import { parsePeers } from './peers.ts';
import type { Settings } from './settings.ts';

/**
 * These settings can't be combined with DLedger. RocketMQ's DLedger log has no CRC in a message's properties, and the
 * group replaces a lost master by itself.
 */
const EXCLUDED = ['enabledAppendPropCRC', 'forceVerifyPropCRC', 'enableSlaveActingMaster', 'lockInStrictMode'];

/** @throws GantryError CONFIG_VALUE */
export function checkDLedger(settings: Settings): void {
  if (settings.value('enableDLegerCommitLog') !== true) return;
  const named = (key: string) => `${key}=${settings.value(key)} (${settings.origin(key)})`;
  const refusal = (key: string, why: string) => new GantryError('CONFIG_VALUE', `${named(key)} ${why}`);
  const missing = ['dLegerGroup', 'dLegerPeers', 'dLegerSelfId'].filter((key) => settings.text(key) === undefined);
  if (missing.length > 0) throw refusal('enableDLegerCommitLog', `needs ${missing.join(', ')}`);
  const ids = Object.keys(parsePeers(settings.text('dLegerPeers')!, named('dLegerPeers')));
  const numbers = new Set(ids.filter((id) => /^.\d{1,9}$/.test(id)).map((id) => Number(id.slice(1))));
  if (numbers.size < ids.length) throw refusal('dLegerPeers', 'needs names such as n0 and n1, with different numbers');
  if (!ids.includes(settings.text('dLegerSelfId')!)) throw refusal('dLegerSelfId', `is not one of ${ids.join(', ')}`);
  if (
    settings
      .text('preferredLeaderId')
      ?.split(';')
      .some((id) => id.trim() !== '' && !ids.includes(id.trim()))
  ) {
    settings.warnings.push(`${named('preferredLeaderId')} names a broker that is not in dLegerPeers`);
  }
  const excluded = EXCLUDED.find((key) => settings.value(key) === true);
  if (excluded !== undefined) throw refusal(excluded, 'cannot be combined with enableDLegerCommitLog');
}
