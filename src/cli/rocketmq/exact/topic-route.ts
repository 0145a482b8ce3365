import { isJsonObject, type JsonObject, type PrettyBean, prettyJson, sumBy } from '../../../common/index.ts';
import { compareText } from '../../../protocol/index.ts';
import { parseTopicRoute, type TopicRoute } from '../../../remoting/index.ts';
import { CommandFailure, print } from '../../../server/terminal/index.ts';
import type { Cluster } from '../../cluster.ts';
import { entriesText, inHashOrder, printLine } from './java-text.ts';
import { type SubCommand, TOOL_TIMEOUT_MS } from './sub-command.ts';

export const topicRoute: SubCommand = {
  description: 'Print the route of a topic.',
  options: {
    topic: { letter: 't', kind: 'required', text: 'the topic' },
    list: { letter: 'l', kind: 'switch', text: 'print a table in place of JSON' },
  },
  async run(cluster, line) {
    const route = await routeAsSent(cluster, line.text('topic')!);
    if (line.has('list')) printTable(parseTopicRoute(route));
    else print(prettyJson(routeBean(route)));
  },
};

/** The cluster's view keeps only the fields that clients use, so this takes the first route that a name server sends. */
async function routeAsSent(cluster: Cluster, topic: string): Promise<JsonObject> {
  const missing = new CommandFailure(`No topic route info in name server for the topic: ${topic}`);
  const requests = cluster.within(TOOL_TIMEOUT_MS);
  const ask = async (address: string): Promise<JsonObject> =>
    (await requests.json<JsonObject>(address, 'GET_ROUTEINFO_BY_TOPIC', { topic })) ?? Promise.reject(missing);
  return Promise.any((await cluster.nameServers()).map(ask)).catch(({ errors }: AggregateError) =>
    Promise.reject(errors.includes(missing) ? missing : errors[0]),
  );
}

/** Java writes the integer keys of a map without quotes, so the result is not valid JSON. */
function routeBean(route: JsonObject): PrettyBean {
  const entriesOf = (value: unknown) => Object.entries(isJsonObject(value) ? value : {}) as Array<[string, PrettyBean]>;
  const byNumber = (value: unknown) => new Map(entriesOf(value).map(([key, item]) => [Number(key), item]));
  const { brokerDatas = [], filterServerTable, orderTopicConf, queueDatas, topicQueueMappingByBroker } = route;
  const mappings = inHashOrder(entriesOf(topicQueueMappingByBroker), ([name]) => name).map(
    ([name, mapping]) => [name, { ...mapping, currIdMap: byNumber(mapping['currIdMap']) }] as const,
  );
  return {
    brokerDatas: (brokerDatas as PrettyBean[]).map((broker) => ({
      enableActingMaster: false,
      ...broker,
      brokerAddrs: byNumber(broker['brokerAddrs']),
    })),
    filterServerTable: new Map(entriesOf(filterServerTable)),
    orderTopicConf: orderTopicConf as string | undefined,
    queueDatas: queueDatas as PrettyBean[],
    topicQueueMappingByBroker: topicQueueMappingByBroker ? new Map(mappings) : undefined,
  };
}

function printTable({ brokerDatas, queueDatas }: TopicRoute): void {
  const layout = '%-45s %-32s %-50s %-10s %-11s %-5s';
  printLine(layout, '#ClusterName', '#BrokerName', '#BrokerAddrs', '#ReadQueue', '#WriteQueue', '#Perm');
  const rows = brokerDatas
    .toSorted((a, b) => compareText(a.brokerName, b.brokerName))
    .flatMap((broker) =>
      queueDatas
        .filter(({ brokerName }) => brokerName === broker.brokerName)
        .map((queues) => ({ ...broker, ...queues })),
    );
  for (const { brokerAddrs, brokerName, cluster, perm, readQueueNums, writeQueueNums } of rows) {
    printLine(
      layout,
      cluster,
      brokerName,
      entriesText(Object.entries(brokerAddrs)),
      readQueueNums,
      writeQueueNums,
      perm,
    );
  }
  print('-'.repeat(158));
  const readQueues = sumBy(rows, (row) => row.readQueueNums);
  const writeQueues = sumBy(rows, (row) => row.writeQueueNums);
  printLine(layout, 'Total:', queueDatas.length, '', readQueues, writeQueues, '');
}
