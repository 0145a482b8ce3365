// A master with a fixed role saves its progress only every few seconds, but its slaves' copies are at most a second
// old. So after a crash the master takes their progress before it serves anyone. RocketMQ does that only with
// enableSlaveActingMaster, a case that MemberGroup handles in Gantry.
//
// Only Gantry slaves are asked, and `skipPreOnline=true` turns this off.

import { errorText, GantryError } from '../../../../common/index.ts';
import type { Invoke } from '../../../../remoting/index.ts';
import { hasBytes } from '../../../../store/log/history/index.ts';
import type { NameServerRegistration } from '../../register/name-server-registration.ts';
import { PeerBroker } from '../role/peer-broker.ts';
import { registeredSlaves } from '../role/registered-members.ts';
import type { CopyBackDependencies as Dependencies } from './copy-back.ts';

/** The start waits no longer than this for each answer. */
const MAX_WAIT_MS = 2000;

/**
 * Call this before the services start. It never rejects: going without a slave's progress only means that more messages
 * are repeated.
 */
export async function takeBackProgress(deps: Dependencies, registration: NameServerRegistration): Promise<void> {
  const { config, logger, reach, role, store } = deps;
  if (store.recovery.clean || role.isSlave || !role.isOnline || config.skipPreOnline) return;
  const invoke: Invoke = (address, code, ext, body) => reach.invoke(address, code, ext, body, MAX_WAIT_MS);
  const nameServers = (): string[] => registration.states().map(({ address }) => address);
  // The registration that follows reports name servers that don't answer.
  const slaves = await registeredSlaves({ invoke, nameServers }, deps, MAX_WAIT_MS).catch(() => []);
  for (const address of slaves) {
    await takeFrom(deps, new PeerBroker(invoke, address)).then(
      (isWhole) =>
        logger.info(
          isWhole
            ? `after the crash, this master continues from the progress that its slave ${address} has copied`
            : `the slave ${address} lacks a change by an operator, so its offsets are not taken, and more may be repeated`,
        ),
      (error: unknown) =>
        logger.info(`the progress of the slave ${address} is not taken, so more may be repeated: ${errorText(error)}`),
    );
  }
}

async function takeFrom({ state, store }: Dependencies, slave: PeerBroker): Promise<boolean> {
  const { bytes, logEnd } = await slave.logTail();
  // The slave's progress may cover messages that this log has lost. Consumers would then skip the new messages that get
  // those offsets.
  if (logEnd > store.watermarks.wrote || !(await hasBytes(store, logEnd - bytes.length, bytes))) {
    throw new GantryError('RESPONSE', 'its log has messages that this one lacks');
  }
  return await state.takeProgress(slave);
}
