// The settings of a controller. They may also appear in a name server's file. RocketMQ calls them ControllerConfig and
// JraftConfig.

import { METRICS_EXPORT } from './broker-metrics-settings.ts';
import { JAVA_ONLY_CONTROLLER } from './java-only-servers.ts';
import { type Guard, must, type SettingTable, table } from './setting.ts';

const CONTROLLER = {
  controllerType: {
    type: 'text',
    public: true,
    default: 'DLedger',
    fixed: true,
    text: 'Which settings describe the group of controllers: DLedger or jRaft. Gantry runs its own Raft for both.',
    guard: must(
      (type) => type === 'DLedger' || type === 'jRaft',
      'there is no such type',
      'use DLedger or jRaft',
    ) as Guard,
  },
  controllerDLegerGroup: {
    type: 'text',
    public: true,
    default: null,
    fixed: true,
    text: 'Name of the group of controllers.',
  },
  controllerDLegerPeers: {
    type: 'text',
    public: true,
    default: null,
    fixed: true,
    text: 'Names and addresses of all controllers, as in n0-host:9878;n1-host:9878;n2-host:9878.',
  },
  controllerDLegerSelfId: {
    type: 'text',
    public: true,
    default: null,
    fixed: true,
    text: 'Name of this controller in its group.',
  },
  controllerStorePath: {
    type: 'text',
    public: true,
    default: '',
    text: 'Directory in which the controller keeps its log. Without a value it is DLedgerController or jRaftController in the home directory.',
  },
  enableElectUncleanMaster: {
    type: 'bool',
    default: false,
    live: true,
    text: 'If no replica in sync is alive, elect one that is not in sync. Also elect one that lacks old messages of the last master. This loses acknowledged messages.',
  },
  notifyBrokerRoleChanged: {
    type: 'bool',
    default: true,
    live: true,
    text: 'Tell brokers of a new master at once. Otherwise they learn of it at their next poll.',
  },
  jRaftElectionTimeoutMs: {
    type: 'int',
    default: 1000,
    unit: 'ms',
    min: 100,
    text: 'How long controllers wait for a silent leader before they elect another. It applies to both types.',
  },
  jRaftGroupId: {
    type: 'text',
    public: true,
    default: 'jRaft-Controller',
    fixed: true,
    text: 'Name of the group of controllers with jRaft.',
  },
  jRaftServerId: {
    type: 'text',
    public: true,
    default: 'localhost:9880',
    fixed: true,
    text: 'Address of this controller in its jRaft group.',
  },
  jRaftInitConf: {
    type: 'text',
    public: true,
    default: 'localhost:9880,localhost:9881,localhost:9882',
    fixed: true,
    text: 'Addresses of all controllers when the jRaft group first starts.',
  },
  jRaftControllerRPCAddr: {
    type: 'text',
    public: true,
    default: 'localhost:9770,localhost:9771,localhost:9772',
    text: 'Addresses on which controllers with jRaft answer brokers.',
  },
} as const;

export const CONTROLLER_SETTINGS: SettingTable = table('controller', CONTROLLER, METRICS_EXPORT, JAVA_ONLY_CONTROLLER);
