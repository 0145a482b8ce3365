import { printLine } from './java-text.ts';
import { type SubCommand, TOOL_TIMEOUT_MS } from './sub-command.ts';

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
      printLine('============%s============', address);
      for (const [key, value] of settings) printLine('%-50s=  %s', key, value);
    }
  },
};
