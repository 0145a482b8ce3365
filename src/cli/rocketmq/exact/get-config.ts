import { MASTER_ID } from '../../../remoting/index.ts';
import type { Cluster } from '../../cluster.ts';
import { printLine } from './java-text.ts';
import { type SubCommand, TARGET_CHOICE, TARGET_OPTIONS, TOOL_TIMEOUT_MS } from './sub-command.ts';

export const getNamesrvConfig: SubCommand = {
  description: 'Print the settings of each name server.',
  options: {},
  async run(cluster) {
    const requests = cluster.within(TOOL_TIMEOUT_MS);
    const read = async (address: string) => ({
      address,
      settings: await requests.settings(address, 'GET_NAMESRV_CONFIG'),
    });
    for (const { address, settings } of await Promise.all((await cluster.nameServers()).map(read))) {
      printSettings(address, settings);
    }
  },
};

export const getBrokerConfig: SubCommand = {
  description: 'Print the settings of a broker, or of all brokers of a cluster.',
  options: { ...TARGET_OPTIONS, clusterName: { letter: 'c', text: 'the masters and slaves of this cluster' } },
  chosenBy: TARGET_CHOICE,
  async run(cluster) {
    for (const { address, heading } of await chosenBrokers(cluster)) {
      printSettings(heading, await cluster.within(TOOL_TIMEOUT_MS).settings(address));
      printLine('');
    }
  },
};

async function chosenBrokers(cluster: Cluster): Promise<Array<{ address: string; heading: string }>> {
  if (cluster.onlyAddress !== undefined) return [{ address: cluster.onlyAddress, heading: cluster.onlyAddress }];
  const { brokers } = await cluster.routes(TOOL_TIMEOUT_MS);
  if (brokers.length === 0) throw cluster.noneKnown('broker');
  return brokers.map(({ address, brokerId, brokerName }) => {
    if (brokerId === MASTER_ID) return { address, heading: `Master: ${address}` };
    const master = brokers.find((other) => other.brokerName === brokerName && other.brokerId === MASTER_ID);
    return { address, heading: `My Master: ${master?.address ?? 'NO_MASTER'}=====Slave: ${address}` };
  });
}

function printSettings(heading: string, settings: ReadonlyMap<string, string>): void {
  printLine('============%s============', heading);
  for (const [key, value] of settings) printLine('%-50s=  %s', key, value);
}
