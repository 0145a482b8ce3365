// Every sub-command of RocketMQ's mqadmin: what is run, in this order, and what differs with Gantry. The scenario `mqadmin` runs the list
// against a Java cluster and against Gantry; the table of docs/reference/compatibility.md is made from it (page.ts).

/** One call. `{x}` stands for a value of the system that is asked. */
export interface Run {
  /** Sub-command's options, with spaces between them; the name server is added. */
  readonly words: string;
  /** A command that never ends is interrupted when its output matches this. */
  readonly until?: string;
  /** Values for later runs, taken from the output. */
  readonly save?: Readonly<Record<string, RegExp>>;
  /** Files that the command leaves, compared with its output. */
  readonly files?: readonly string[];
}

export interface Command {
  readonly name: string;
  /** What differs; for the page. */
  readonly note: string;
  readonly runs: readonly Run[];
  /** Text that differs, as the note says. */
  readonly ignored?: RegExp;
  /**
   * Loosens the comparison: ignore the order of hash table lines, compare only the format of figures, or compare only
   * the names of settings.
   */
  readonly loose?: 'order' | 'figures' | 'names';
}

type Words = string | Run;

function runsOf(runs: readonly Words[]): Run[] {
  return runs.map((run) => (typeof run === 'string' ? { words: run } : run));
}

function works(name: string, runs: readonly Words[], more: Partial<Command> = {}): Command {
  return { name, note: '', runs: runsOf(runs), ...more };
}

const LIVE = '-g G-AdminLive';
const CONTAINER = 'It goes to [`gantry container`](commands.md#a-broker-container).';
const BROKER = '-b {broker}';
const SYSTEM_TOPIC = {
  note: 'The refusal of a system topic also names the setting that causes it.',
  ignored: / \(validateSystemTopicWhenUpdateTopic is true\)/g,
};

/** What a monitor asks of a broker that has just been started. */
export const FRESH: readonly Command[] = [
  works('brokerStatus', [BROKER, '-c {cluster}'], { loose: 'figures' }),
  works('clusterList', ['', '-m'], { loose: 'figures' }),
  works('statsAll', ['', '-a'], { loose: 'order' }),
  works('topicStatus', ['-t SELF_TEST_TOPIC', '-t NoSuchTopic']),
  works('consumerProgress', ['', '-g NoSuchGroup'], { loose: 'order' }),
  works('brokerConsumeStats', [BROKER], { loose: 'order' }),
  works('exportMetrics', [{ words: '-c {cluster} -f {dir}/fresh', files: ['{dir}/fresh/metrics.json'] }], {
    loose: 'figures',
  }),
];

/** What makes the topics and groups that the consumers and producers use. */
export const BEFORE: readonly Command[] = [
  works(
    'updateTopic',
    [
      `${BROKER} -t AdminTopic -r 4 -w 4`,
      '-c {cluster} -t AdminOrder -r 2 -w 2 -o true',
      `${BROKER} -t AdminOrder -r 2 -w 2 -o true`,
      `${BROKER} -t AdminFifo -r 2 -w 2 -a +message.type=FIFO`,
      `${BROKER} -t AdminFifo -r 2 -w 2 -a +no.such=1`,
      `${BROKER} -t AdminCompact -r 1 -w 1 -a +cleanup.policy=COMPACTION`,
      `${BROKER} -t AdminLite -a +message.type=LITE,+lite.topic.expiration=60`,
      `${BROKER} -t Admin!Topic`,
      `${BROKER} -t TBW102`,
      '-c NoSuchCluster -t AdminTopic',
    ],
    SYSTEM_TOPIC,
  ),
  works('updateTopicList', [
    `${BROKER} -f {dir}/topics.json`,
    '-c {cluster} -f {dir}/topics.json',
    `${BROKER} -f {dir}/none`,
  ]),
  works('updateSubGroup', [
    `${BROKER} ${LIVE}`,
    `${BROKER} -g G-AdminPolicy -q 2 -r 5 -o true -p {"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[1000,5000]}}`,
    '-c {cluster} -g G-AdminCopy -s true -m true -d true -i 0 -w 1 -a true',
    `${BROKER} -g G-AdminLite --attributes +lite.bind.topic=AdminLite`,
    `${BROKER} -g G-Admin!`,
    `${BROKER} -g G-AdminPolicy --attributes +no.such=1`,
  ]),
  works('updateSubGroupList', [`${BROKER} -f {dir}/groups.json`, '-c {cluster} -f {dir}/groups.json']),
];

export const COMMANDS: readonly Command[] = [
  // Who is connected.
  works('consumerConnection', [
    { words: LIVE, save: { client: /^(\S+@live)/m } },
    `${LIVE} ${BROKER}`,
    '-g NoSuchGroup',
  ]),
  works('producerConnection', [
    '-g CLIENT_INNER_PRODUCER -t AdminTopic',
    '-g NoSuchGroup -t AdminTopic',
    '-g P -t NoSuchTopic',
  ]),
  works('producer', [BROKER], { loose: 'order' }),
  works('consumerStatus', [LIVE, `${LIVE} -i {client}`, `${LIVE} -i nobody`, '-g NoSuchGroup'], { loose: 'figures' }),
  // Topics.
  works('topicList', ['', '-c'], { loose: 'order' }),
  works('topicRoute', ['-t AdminTopic', '-t AdminTopic -l', '-t NoSuchTopic']),
  works('topicStatus', ['-t AdminTopic', '-t AdminTopic -c AdminTopic', '-t NoSuchTopic']),
  works('topicClusterList', ['-t AdminTopic', '-t NoSuchTopic']),
  works('updateTopicPerm', [
    `${BROKER} -t AdminOrder -p 4`,
    `${BROKER} -t AdminOrder -p 4`,
    '-c {cluster} -t AdminOrder -p 6',
    `${BROKER} -t NoSuchTopic -p 4`,
  ]),
  works('updateOrderConf', [
    '-t AdminOrder -m get',
    '-t AdminOrder -m put -v {brokerName}:3',
    '-t AdminOrder -m get',
    '-t AdminOrder -m delete',
    '-t AdminOrder -m get',
  ]),
  works('allocateMQ', ['-t AdminTopic -i a,b,c', '-t NoSuchTopic -i a']),
  // Messages.
  works('sendMessage', [
    '-t AdminTopic -p hello -k k1 -c TagC -b {brokerName} -i 0',
    { words: '-t AdminTopic -p traced -k k2 -b {brokerName} -i 2 -m true', save: { traced: /([0-9A-F]{32,})/ } },
    { words: '-t AdminCompact -p kept -k k3', save: { kept: /([0-9A-F]{32,})/ } },
    '-t AdminTopic -p hello -b {brokerName} -i 9',
  ]),
  works('queryMsgById', [
    '-t AdminTopic -i {offsetId} -f UTF-8',
    '-t AdminTopic -i {msgId}',
    '-t AdminTopic -i 7F0000010000000000000000FFFFFFFF',
    '-t %DLQ%G-AdminLive -i {deadId} -f UTF-8',
    `-t AdminTopic -i {msgId} ${LIVE} -d {client}`,
    `-t AdminTopic -i {offsetId} ${LIVE} -d {client}`,
    `-t %DLQ%G-AdminLive -i {deadId} ${LIVE} -d {client}`,
    `-t AdminTopic -i {msgId} ${LIVE} -d nobody`,
    '-t AdminCompact -i {kept} -s true',
  ]),
  works(
    'queryMsgByKey',
    [
      '-t AdminTopic -k m-key-3',
      '-t AdminTopic -k m-all -m 3',
      '-t AdminTopic -k TagA -p T',
      '-t AdminTopic -k nothing',
      '-t NoSuchTopic -k nothing',
    ],
    { note: '`-l` is refused, because it needs the index in RocksDB. Narrow the range of times instead.' },
  ),
  works('queryMsgByUniqueKey', [
    '-t AdminTopic -i {msgId}',
    '-t AdminTopic -i {msgId} -a',
    '-t %DLQ%G-AdminLive -i {deadId}',
    `-t AdminTopic -i {msgId} ${LIVE} -d {client}`,
    '-t AdminTopic -i 7F0000010000000000000000FFFFFFFF',
  ]),
  works('queryMsgByOffset', [
    '-t AdminTopic -b {brokerName} -i 1 -o 2 -f UTF-8',
    '-t AdminTopic -b {brokerName} -i 1 -o 99999',
    '-t %DLQ%G-AdminLive -b {brokerName} -i 0 -o 0',
  ]),
  works('queryMsgTraceById', ['-i {traced}', '-i {msgId}']),
  works('printMsg', ['-t AdminTopic', '-t AdminTopic -s TagA -d false', '-t NoSuchTopic']),
  works('printMsgByQueue', [
    '-t AdminTopic -a {brokerName} -i 1 -p true -d true -f true',
    '-t AdminTopic -a {brokerName} -i 1 -f true -s TagB',
  ]),
  works('consumeMessage', [
    '-t AdminTopic -b {brokerName} -i 1 -c 3',
    '-t AdminTopic -b {brokerName} -i 1 -o 4 -c 2',
    '-t AdminTopic -b {brokerName} -i 1 -o 99999',
    '-t AdminTopic -c 2',
  ]),
  works('checkMsgSendRT', ['-t AdminTopic -a 3 -s 16'], { loose: 'figures' }),
  works('sendMsgStatus', ['-b {brokerName} -s 16 -c 2'], { loose: 'figures' }),
  works('clusterRT', [{ words: '-a 3 -s 16 -i 1000', until: 'interop-broker.*\\n' }], { loose: 'figures' }),
  works('queryCq', [
    `${BROKER} -t AdminTopic -q 1 -i 0 -c 3`,
    `-t AdminTopic -q 1 -i 2 -c 9 ${LIVE}`,
    `${BROKER} -t AdminTopic -q 1 -i 0 -g NoSuchGroup`,
    `${BROKER} -t NoSuchTopic -q 1 -i 0`,
  ]),
  works('dumpCompactionLog', [
    '-f {store}/compaction/compactionLog/AdminCompact/0/00000000000000000000',
    '-f {dir}/none',
  ]),
  // Groups and their offsets.
  works(
    'consumerProgress',
    [LIVE, `${LIVE} -t AdminTopic`, `${LIVE} -s true`, `${LIVE} -t NoSuchTopic`, '', '-g NoSuchGroup'],
    { loose: 'order' },
  ),
  works('brokerConsumeStats', [BROKER, `${BROKER} -o true`, `${BROKER} -l 1`], { loose: 'order' }),
  works('getConsumerConfig', [LIVE, '-g G-AdminPolicy', '-g NoSuchGroup']),
  works('setConsumeMode', [
    `${BROKER} -t AdminTopic -g G-AdminCopy -m POP -q 3`,
    '-c {cluster} -t AdminTopic -g G-AdminCopy -m PULL',
    `${BROKER} -t %RETRY%G-AdminCopy -g G-AdminCopy -m POP`,
  ]),
  works('cloneGroupOffset', [
    '-s G-AdminLive -d G-AdminCopy -t AdminTopic -o true',
    '-s NoSuchGroup -d G-AdminCopy -t AdminTopic',
  ]),
  works('resetOffsetByTime', [
    '-g G-AdminCopy -t AdminTopic -s 0',
    `-g G-AdminCopy -t AdminTopic -s now`,
    `-g G-AdminCopy -t AdminTopic -s -1 ${BROKER} -q 1 -o 2`,
    `-g G-AdminCopy -t AdminTopic -s -1 ${BROKER} -q 1 -o 99999`,
    '-g G-AdminCopy -t NoSuchTopic -s 0',
    '-g NoSuchGroup -t AdminTopic -s 0',
  ]),
  works('skipAccumulatedMessage', ['-g G-AdminCopy -t AdminTopic', '-g NoSuchGroup -t AdminTopic']),
  // The broker.
  works('brokerStatus', [BROKER, '-c {cluster}'], {
    loose: 'figures',
    note: '`brokerVersion` and the lines that begin with `gantry` are printed only by Gantry.',
  }),
  works('clusterList', ['', '-m', '-c NoSuchCluster'], { loose: 'figures' }),
  works('statsAll', ['', '-t AdminTopic'], { loose: 'figures' }),
  works('getBrokerConfig', [BROKER], { loose: 'names', note: 'Settings of Java threads are not listed.' }),
  works(
    'updateBrokerConfig',
    [
      `${BROKER} -k maxMessageSize -v 4194304`,
      '-c {cluster} -k maxMessageSize -v 4194304',
      `${BROKER} -k configBlackList -v x`,
    ],
    {
      note: 'An unknown name or a wrong value is refused; Java takes it. A refusal by `configBlackList` names that setting.',
      ignored: / \(configBlackList\)/g,
    },
  ),
  works('cleanExpiredCQ', [BROKER, '-c {cluster}', '-c NoSuchCluster']),
  works('deleteExpiredCommitLog', [BROKER, '-c {cluster}']),
  works('cleanUnusedTopic', [BROKER, '-c {cluster}']),
  works('updateColdDataFlowCtrGroupConfig', [
    `${BROKER} -g G-AdminCopy -v 1048576`,
    '-c {cluster} -g G-AdminCopy -v 1048576',
  ]),
  works('getColdDataFlowCtrInfo', [BROKER, '-c {cluster}']),
  works('removeColdDataFlowCtrGroupConfig', [`${BROKER} -g G-AdminCopy`, '-c {cluster} -g G-AdminCopy']),
  works('setCommitLogReadAheadMode', [`${BROKER} -m 1`, '-c {cluster} -m 0', `${BROKER} -m 2`]),
  works('switchTimerEngine', [`${BROKER} -e F`, '-c {cluster} -e F', `${BROKER} -e R`, `${BROKER} -e X`], {
    note: '`-e R` is always refused, because Gantry keeps timed messages only in its timer wheel.',
    ignored: /timerRocksDBEnable must be configured true when broker start|Gantry has one engine .* timer wheel/g,
  }),
  works(
    'exportMetadata',
    [
      { words: '-c {cluster} -f {dir}', files: ['{dir}/metadata.json'] },
      { words: `${BROKER} -t -f {dir}`, files: ['{dir}/topic.json'] },
      { words: `${BROKER} -g -f {dir}`, files: ['{dir}/subscriptionGroup.json'] },
    ],
    { loose: 'order' },
  ),
  works('exportConfigs', [{ words: '-c {cluster} -f {dir}', files: ['{dir}/configs.json'] }], { loose: 'order' }),
  works('exportMetrics', [{ words: '-c {cluster} -f {dir}', files: ['{dir}/metrics.json'] }], { loose: 'figures' }),
  works('exportPopRecord', [BROKER, '-c {cluster}']),
  // Lite topics.
  works('getBrokerLiteInfo', [`${BROKER} -d`, '-c {cluster}'], { loose: 'figures' }),
  works('getParentTopicInfo', ['-p AdminLite', '-p AdminTopic']),
  works('getLiteTopicInfo', ['-p AdminLite -l one -s', '-p AdminTopic -l one']),
  works('getLiteClientInfo', ['-p AdminLite -g G-AdminLite -c nobody -s', '-p AdminTopic -g G-AdminCopy -c nobody']),
  works('getLiteGroupInfo', [
    '-p AdminLite -g G-AdminLite',
    '-p AdminLite -g G-AdminLite -l one',
    '-p AdminTopic -g G-AdminCopy',
  ]),
  works('triggerLiteDispatch', ['-p AdminLite -g G-AdminLite', '-p AdminTopic -g G-AdminCopy']),
  // The name server.
  works('updateKvConfig', ['-s AdminSpace -k one -v 1']),
  works('deleteKvConfig', ['-s AdminSpace -k one', '-s AdminSpace -k none']),
  works('wipeWritePerm', ['-b {brokerName}', '-b NoSuchBroker']),
  works('addWritePerm', ['-b {brokerName}', '-b NoSuchBroker']),
  works('getNamesrvConfig', [''], { loose: 'names' }),
  works('updateNamesrvConfig', ['-k returnOrderTopicConfigToBroker -v true', '-k kvConfigPath -v x']),
  // Replicas and containers.
  works('haStatus', [BROKER, '-c {cluster}'], { loose: 'figures' }),
  works('resetMasterFlushOffset', [`${BROKER} -o 0`]),
  // The scenario `container` runs these two.
  works('addBroker', [], { note: `${CONTAINER} The file must have a \`brokerName\`.` }),
  works('removeBroker', [], { note: CONTAINER }),
  // Users and access.
  works('createUser', [`${BROKER} -u ann -p secret -t Normal`]),
  works('updateUser', [`${BROKER} -u ann -p other`]),
  works('getUser', [`${BROKER} -u ann`]),
  works('listUser', [BROKER]),
  works('copyUser', ['-f {broker} -t {broker} -u ann']),
  works('createAcl', [`${BROKER} -s User:ann -r Topic:AdminTopic -a Pub -d Allow`]),
  works('updateAcl', [`${BROKER} -s User:ann -r Topic:AdminTopic -a Sub -d Allow`]),
  works('getAcl', [`${BROKER} -s User:ann`]),
  works('listAcl', [BROKER]),
  works('copyAcl', ['-f {broker} -t {broker} -s User:ann']),
  works('deleteAcl', [`${BROKER} -s User:ann`]),
  works('deleteUser', [`${BROKER} -u ann`]),
  // RocksDB.
  works('rocksDBConfigToJson', ['-c {cluster}'], {
    note: 'Saves the JSON files, in which Gantry always keeps these tables.',
  }),
  works('checkRocksdbCqWriteProgress', ['-c {cluster} -t AdminTopic'], {
    note: 'As in Java, the result comes in the log of the broker.',
  }),
  works('exportMetadataInRocksDB', ['-p {dir}/none -t topics'], {
    note: 'It asks no broker, and reads only databases that Java has written. Gantry keeps these tables in JSON files.',
  }),
  // Static topics. (RocketMQ's own exportMetadata fails where there are any.)
  works('updateStaticTopic', ['-b {brokerName} -t AdminStatic -qn 3', '-b NoSuchBroker -t AdminStatic -qn 3']),
  works('remappingStaticTopic', ['-b {brokerName} -t AdminStatic', '-b {brokerName} -t AdminTopic']),
  // What takes things away, and what goes on in the background.
  works('deleteSubGroup', [
    `${BROKER} -g G-AdminPolicy -r true`,
    '-c {cluster} -g G-AdminCopy',
    `${BROKER} -g NoSuchGroup`,
  ]),
  works(
    'deleteTopic',
    [
      '-c {cluster} -t AdminOrder',
      '-c {cluster} -t NoSuchTopic',
      '-c {cluster} -t TBW102',
      '-c NoSuchCluster -t AdminTopic',
    ],
    SYSTEM_TOPIC,
  ),
  works('startMonitoring', ['']),
];

const CONTROLLER = '-a {controller}';
const OWN_WORDS = { note: 'A refusal has the same code as in Java, but a different text.', ignored: /DESC: .*/g };
const SET = '-bn {brokerName} -c {cluster}';

/** These run against a broker that has a controller. */
export const CONTROLLED: readonly Command[] = [
  works('getControllerMetaData', [CONTROLLER]),
  works('getSyncStateSet', [`${CONTROLLER} -b {brokerName}`, `${CONTROLLER} -c {cluster}`, `${CONTROLLER} -b none`]),
  works('getBrokerEpoch', ['-b {brokerName}', '-c {cluster}']),
  works('updateControllerConfig', [`${CONTROLLER} -k enableElectUncleanMaster -v true`]),
  works('getControllerConfig', [CONTROLLER], {
    loose: 'names',
    note: 'Settings of the network server and a few others are not listed.',
    ignored: /^(server|writeBuffer|useEpoll|enableShutdown|shutdownWait|configBlackList|jraftConfig|scanNotActive).*/gm,
  }),
  works('electMaster', [`${CONTROLLER} -b 1 ${SET}`], OWN_WORDS),
  works('cleanBrokerMetadata', [`${CONTROLLER} -b 1 ${SET}`, `${CONTROLLER} -b 1 ${SET} -l`], OWN_WORDS),
];

export const ALL_COMMANDS: readonly Command[] = [...BEFORE, ...COMMANDS, ...CONTROLLED];
