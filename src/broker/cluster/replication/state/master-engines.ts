// A master that runs RocketMQ or the previous release may keep waiting messages in RocksDB. Its offsets and its timer's
// progress then pass messages of which a replica of this release has no record, so a failover would lose or repeat
// them. Such a master is not followed.

import { parseProperties } from '../../../../common/config/index.ts';
import { GantryError, listText } from '../../../../common/index.ts';
import type { PeerBroker } from '../role/peer-broker.ts';

/**
 * Returns the error with which a replica of this master must stop, or undefined if it may follow.
 * @throws GantryError REMOTING_..., RESPONSE
 */
export async function refusalOfMaster(master: PeerBroker, isRocketMq: boolean): Promise<GantryError | undefined> {
  const settings = isRocketMq ? await enginesOfRocketMq(master) : await enginesOfGantry(master);
  if (settings.length === 0) return undefined;
  return new GantryError(
    'CONFIG_UNSUPPORTED',
    `This broker does not follow the master ${master.address}, which keeps waiting messages in RocksDB ` +
      `(${listText(settings)}): a failover would lose or repeat them. You can start the program that ran here before ` +
      'on this store again. To switch the group, stop its slaves and then its master. Start that master with this ' +
      'release, which imports them, and the others after it. docs/operate/store.md#in-a-group-of-replicas also has a ' +
      'way without a pause',
  );
}

async function enginesOfRocketMq(master: PeerBroker): Promise<string[]> {
  const isOn = await switchesOf(master);
  return ['popConsumerKVServiceInit', 'timerRocksDBEnable', 'transRocksDBEnable'].filter(isOn);
}

/** Its transactions are no obstacle, since a new master finds them in the log by the position that it has copied. */
async function enginesOfGantry(master: PeerBroker): Promise<string[]> {
  // Only the previous release has this field. Later ones accept the settings, and keep nothing in RocksDB.
  const { copiesPopRows } = await master.json('GANTRY_GET_HANDOVER');
  if (copiesPopRows === undefined) return [];
  const isOn = await switchesOf(master);
  const hasTimerRows = isOn('timerRocksDBEnable') && !isOn('timerRocksDBStopScan');
  return [copiesPopRows === true ? 'kvStore' : [], hasTimerRows ? 'timerRocksDBEnable' : []].flat();
}

async function switchesOf(master: PeerBroker): Promise<(key: string) => boolean> {
  const { body } = await master.ask('GET_BROKER_CONFIG');
  const entries = parseProperties(Buffer.from(body).toString(), `the settings of ${master.address}`);
  return (wanted) => entries.some(({ key, value }) => key === wanted && value === 'true');
}
