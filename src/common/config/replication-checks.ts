// Checks that the settings about masters, slaves and controllers agree with each other.

import { GantryError, isSlaveRole } from '../index.ts';
import type { Settings } from './settings.ts';

/** @throws GantryError CONFIG_VALUE. */
export function checkReplication(settings: Settings): void {
  const named = (key: string): string => `${key}=${settings.value(key)} (${settings.origin(key)})`;
  const refuse = (key: string, why: string): never => {
    throw new GantryError('CONFIG_VALUE', `${named(key)} ${why}`);
  };
  const isDLedger = settings.value('enableDLegerCommitLog') === true;
  const role = settings.value('brokerRole');
  if (settings.value('enableControllerMode') === true) {
    if (isDLedger) {
      refuse('enableControllerMode', 'cannot be combined with enableDLegerCommitLog: turn one of them off');
    }
    if (settings.text('controllerAddr') === undefined) refuse('enableControllerMode', 'needs controllerAddr=HOST:PORT');
    return;
  }
  if (isDLedger) return;
  if (isSlaveRole(role) && settings.number('brokerId') <= 0) refuse('brokerRole', 'needs a brokerId of 1 or more');
  // A master's brokerId is always 0. RocketMQ overrides any other value silently, while Gantry warns.
  if (!isSlaveRole(role) && settings.number('brokerId') !== 0) {
    settings.warnings.push(`${named('brokerId')} is ignored: a master's id is 0. A slave needs brokerRole=SLAVE`);
  }
}
