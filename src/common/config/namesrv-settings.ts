// The settings of a name server. RocketMQ calls them NamesrvConfig.

import { JAVA_ONLY_NAMESRV } from './java-only-servers.ts';
import { type SettingTable, table } from './setting.ts';

const NAME_SERVER = {
  listenPort: {
    type: 'int',
    default: 9876,
    unit: 'port',
    min: 0,
    max: 65_535,
    important: true,
    config: 'none',
    text: 'Port that brokers and clients connect to. 0 takes any free port.',
  },
  kvConfigPath: {
    type: 'text',
    public: true,
    default: null,
    config: 'none',
    text: 'File in which the name server keeps key-value settings, such as the queue order of topics. Without a value it is namesrv/kvConfig.json in the home directory. With gantry start it is in the store.',
  },
  orderMessageEnable: {
    type: 'bool',
    default: false,
    live: true,
    text: 'Add the configured queue order of a topic (ORDER_TOPIC_CONFIG) to its route. Turn it on if clients need a fixed order of queues.',
  },
  returnOrderTopicConfigToBroker: {
    type: 'bool',
    default: true,
    live: true,
    text: 'Send the configured queue order of topics to each broker that registers.',
  },
  scanNotActiveBrokerInterval: {
    type: 'long',
    default: 5000,
    unit: 'ms',
    min: 1,
    text: 'Time between two searches for brokers that no longer register. They are removed from all routes.',
  },
  supportActingMaster: {
    type: 'bool',
    default: false,
    live: true,
    text: 'If a master is unavailable, show clients one of its slaves as master, for reads only. It needs brokers with enableSlaveActingMaster.',
  },
  enableAllTopicList: {
    type: 'bool',
    default: true,
    live: true,
    text: 'Answer requests for the names of all topics. Tools such as the dashboard need them.',
  },
  enableTopicList: {
    type: 'bool',
    default: true,
    live: true,
    text: 'Answer requests for the topics of a cluster, system topics and the like. Tools such as the dashboard need them.',
  },
  notifyMinBrokerIdChanged: {
    type: 'bool',
    default: false,
    live: true,
    text: 'Tell brokers when another one becomes the first of their group. Brokers with enableSlaveActingMaster need it.',
  },
  needWaitForService: {
    type: 'bool',
    default: false,
    live: true,
    text: 'After a start, answer no requests for routes until waitSecondsForService are over. All brokers can register in this time, so that clients do not see half a cluster.',
  },
  waitSecondsForService: {
    type: 'int',
    default: 45,
    unit: 's',
    min: 0,
    live: true,
    text: 'How long after a start needWaitForService holds back routes.',
  },
  deleteTopicWithBrokerRegistration: {
    type: 'bool',
    default: false,
    live: true,
    text: 'Remove a topic from the routes of a broker that no longer names it when it registers. Brokers then need enableSingleTopicRegister.',
  },
  enableControllerInNamesrv: {
    type: 'bool',
    default: false,
    config: 'none',
    text: 'Also run a controller, which elects masters. It needs controllerDLegerPeers and controllerDLegerSelfId.',
  },
  clusterTest: {
    type: 'bool',
    default: false,
    text: 'Ask the name servers of another environment for the routes of topics that no broker has registered here.',
  },
  productEnvName: {
    type: 'text',
    public: true,
    default: 'center',
    text: "Name of the environment that clusterTest asks. Without gantryProductNamesrvAddr, RocketMQ's default address server is asked for its name servers.",
  },
  gantryProductNamesrvAddr: {
    type: 'text',
    public: true,
    default: '',
    text: "Name servers that clusterTest asks, written as in a broker's namesrvAddr.",
  },
  configStorePath: {
    type: 'text',
    public: true,
    default: null,
    config: 'none',
    text: 'File in which the name server saves settings that a command changes while it runs. It applies only if no configuration file is given with -c.',
  },
  configBlackList: {
    type: 'text',
    public: true,
    default: 'configBlackList;configStorePath;kvConfigPath',
    text: 'Settings that no command may change while the server runs. Separate them with a semicolon.',
  },
  unRegisterBrokerQueueCapacity: {
    type: 'int',
    default: 3000,
    unit: 'requests',
    text: 'How many brokers may wait for the thread that removes them.',
    unneeded: 'A broker is removed at once, so none waits.',
  },
} as const;

export const NAMESRV_SETTINGS: SettingTable<[typeof NAME_SERVER, typeof JAVA_ONLY_NAMESRV]> = table(
  'name server',
  NAME_SERVER,
  JAVA_ONLY_NAMESRV,
);
