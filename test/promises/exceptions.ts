// The differences from a release that are accepted, each with its reason. Add one only if the release gave a wrong
// result, or if no working program can notice the difference. Everything else needs an adapter in src/deprecated.

export interface Exception {
  /** The default is every release. */
  readonly releases?: readonly string[];
  /** The ids of breaks, as `npm run promises` prints them. */
  readonly ids: ReadonlyArray<string | RegExp>;
  readonly reason: string;
}

const BEFORE_THIRD = ['be74fbf', '323cf92'];

const WRONG_RESULTS: readonly Exception[] = [
  {
    releases: ['323cf92', '2dfedd74'],
    ids: ['exit code of "config set flushDiskType SYNC_FLUSH"'],
    reason: 'The value is only saved for the next start, so the exit code 0 was wrong. --next-start asks for it.',
  },
  {
    releases: ['2dfedd74'],
    ids: ['store queue latest.first', 'store messages of latest'],
    reason:
      'The minimum offset of a compacted queue left out the messages that only its compaction log had, so a reset skipped them.',
  },
  {
    releases: ['4327c724'],
    ids: [/^default of \w+ gantryPageCacheKeptBytes$/],
    reason:
      'The default dropped pages that consumers were about to read, which changed nothing but speed. The setting has no effect any more.',
  },
  {
    ids: [/^test pop-push: what the broker assigns for pops is popped/],
    reason:
      'It expects a pop of 32 messages for 20 slots. Those that waited in the client expired there, and lost attempts.',
  },
];

const OPEN_SETS: readonly Exception[] = [
  {
    ids: [/^test client-telemetry: a send, its handler, a receive/],
    reason: "It compares all attributes of a span, which now has the broker's address and the namespace too.",
  },
  {
    ids: [
      /^wider (ErrorCode|(Gantry|Broker)Error\.code|RequestCode|ResponseCode|PutMessageStatus|FindingId|Fault\.of|SettingState)$/,
    ],
    reason: 'These are open sets of codes. No member is removed, and a program must expect ones that it does not know.',
  },
  {
    ids: ['test push-consumer: a rejection sends the message back'],
    reason:
      "It compares the whole header of the request, which now has the handler's error too. Brokers ignore unknown fields.",
  },
  {
    ids: [/^required (Broker|MessageStore|Namesrv|Proxy)Config\.\w+$/],
    reason:
      'Each new setting is a field. Options take a part of them, and functions such as defaultBrokerConfig give all.',
  },
];

const UNTYPED: readonly Exception[] = [
  {
    ids: [
      /^untyped BrokerContext\.\w+$/,
      /^untyped (BrokerContextOptions|Context|(Snapshot|Group|Topic)Source)$/,
      /^untyped (TopicConfig|SubscriptionGroup|ConsumerOffset|Consumer)Manager$/,
      /^untyped (AutoSwitchHAService|DefaultHAService|BrokerStats|ConsumerGroupInfo|Role|RuntimeConfig)$/,
    ],
    reason: 'Broker.context and Broker.ha are views, whose undocumented members are any. Programs still compile.',
  },
  {
    ids: [/^\w+ (Reply|MessageToPublish)(\.(body|tags|properties|deliverAt))?$/],
    reason:
      'Programs of one release read these as narrow types and those of the next assign wide ones. typed-programs.ts has both.',
  },
];

/** A later release has changed these, and its programs would not compile if the change were taken back. */
const CONFLICTS: readonly Exception[] = [
  {
    releases: ['2dfedd74'],
    ids: [
      /^required MessageContent\.(json|body)$/,
      'untyped MessageContent.properties',
      'narrower MessageContent.body',
    ],
    reason:
      'MessageContent itself is unchanged. It was a member of Reply and MessageToPublish, whose body the programs of the other releases read.',
  },
  {
    releases: BEFORE_THIRD,
    ids: [
      /^required BrokerContext\.(arrivals|backup|beginnings|doubleWriteCheck|drain|keeping|peerClock|reach|role|unordered|watch)$/,
      'required BrokerSnapshot.standing',
      'optional Setting.unit',
      'signature RemotingServer.onTurnEnd(0)',
    ],
    reason:
      'Gantry makes these values, and programs of the later release read them. Only a hand-made one lacks a field.',
  },
  {
    releases: ['be74fbf'],
    ids: [
      /^required (Channel\.output|Request\.now|RecoveredTimer\.isWhole|RecoveryReport\.confirmed)$/,
      /^required StoreReport\.(damage|indexLag|popRecords)$/,
      'narrower MessageStore.onProgress()',
      'wider HeaderView.parsed[]',
    ],
    reason: 'Gantry makes these values, and programs of the later releases read them. Only a fake lacks something.',
  },
  {
    releases: ['be74fbf'],
    ids: ['required FileSystem.openLimit'],
    reason: 'Programs of later releases call it. A file system without it works, but its type needs a cast.',
  },
];

const WIRING: readonly Exception[] = [
  {
    releases: BEFORE_THIRD,
    ids: [
      /^\w+ (QueueStore|CombinedQueues|ConsumeQueueStore)\.onCreated/,
      /^removed CompactionLog\.(onDamage|onPendingCut|onSyncFailed|tellDamage)$/,
      /^readonly (ConsumeQueue\.twin|MessageRows\.wasLost|StoreCheckpoint\.mark)$/,
      'removed BackFill.save',
      'removed FileMapper.onLockFailed',
      'removed FileNode.unsyncedCount',
      'removed ShareParser.leastBytes',
      'wider CompactionHost.inMemoryBytes',
    ],
    reason:
      "The store's parts were connected through these. Their types were not exported, and a write broke the store.",
  },
  {
    releases: ['be74fbf'],
    ids: ['removed TestBroker.constructor'],
    reason:
      'Only startBroker was documented. Since the next release a TestBroker has a proxy, which a constructor cannot start.',
  },
];

/**
 * The members of these types are not compared. A program gets `Brokers` from `localBrokers` or `clusterBrokers` and
 * only passes it to `GrpcProxy`. Its methods take the proxy's own calls, which no program can make.
 */
export const OPAQUE_TYPES: readonly string[] = ['Brokers'];

/**
 * Old tests that can't run as they are. `source` is the beginning of a test that is skipped, or the text that `instead`
 * replaces.
 */
export const CHANGED_TESTS: ReadonlyArray<{ release: string; source: string; instead?: string; reason: string }> = [
  ...['2dfedd74', '4327c724'].map((release) => ({
    release,
    source: 'names.filter((name) => !(name in good) && !withoutArguments.includes(name))',
    instead: '[]',
    reason:
      'It demands that the test covers every method, and so fails before it has tried any if one was added since.',
  })),
  ...['2dfedd74', '4327c724', '516793fa', '48ef251a', 'af0b3b6d', 'c9660e9d', 'a51c6e2c', '8293a9ea'].map(
    (release) => ({
      release,
      source: "test('offsets out of order fail the consumer",
      reason:
        "It causes its fault by replacing a getter of a class that is not exported, which can't reach today's package.",
    }),
  ),
  {
    release: '8293a9ea',
    source: "'1 Error: late (request 9) again',\n        '2 Error: HTTP 503',\n        '2 Error: late (request #)',",
    instead: "...['7)', '9) again', 'a8f)'].map((end) => '1 Error: late (request ' + end), '2 Error: HTTP 503',",
    reason:
      'It expects a number with two values to be masked. That merged different causes, such as "answered 410" and "answered 503", which 0.9.0 counted apart.',
  },
  {
    release: '8293a9ea',
    source: 'test(`a full table of jobs that wait',
    reason:
      'It simulates the limit of a million jobs through a class that is not exported. A budget of memory has replaced that limit, and src/testing/jobs.test.ts has the same test for it.',
  },
  {
    release: 'a51c6e2c',
    source: '[/without the index/, { storeConfig: { messageIndexEnable: false } }],',
    instead: '',
    reason: 'It demands that an action fails without the index. A copy with an id of its own needs no index.',
  },
  ...Object.entries({
    'const { account } = mq.broker.internals.pop': 'const { pending } = mq.broker.internals.pop',
    'account.of(': 'pending.queries.of(',
    'account.outstanding(': 'pending.queries.outstanding(',
    'account.interventions.queuesOf(': 'pending.queries.queuesOf(',
    "account, 'rebuilt'": "pending.queries, 'rebuilt'",
    'account.changeInOrder(': 'pending.receipts.changeInOrder(',
    'account.finish.bind(account)': 'pending.interventions.finish.bind(pending.interventions)',
    "account, 'finish'": "pending.interventions, 'finish'",
    '({ copies }) => copies': '({ delayed }) => Array(delayed.count).fill(0)',
  }).map(([source, instead]) => ({
    release: 'a51c6e2c',
    source,
    instead,
    reason: 'It uses members of `Broker.internals`, which are not promised and have other names now.',
  })),
  ...Object.entries({
    'JobTracker.prototype': 'Object.getPrototypeOf(world.mq.broker.internals.pop.jobs)',
  }).map(([source, instead]) => ({
    release: '8293a9ea',
    source,
    instead,
    reason: "It replaces a method of a class that is not exported. Only an instance leads to today's class.",
  })),
  ...Object.entries({
    'const retry = await popRetryOf(':
      'context.topics.createForPops = context.topics.createImplicitly; const retry = await popRetryOf(',
    '({ delayedRetries }) => delayedRetries': '({ delayed }) => Array(delayed.count).fill(0)',
    'const [, retry] of queries.delayedRetriesIn(queue)': 'const retry of [...queries.delayedRetriesIn(queue)]',
    'Object.assign(retry, { queueOffset: 0 })':
      "mq.broker.internals.pop.queues.of(queue.topic, 'G', queue.queueId).jobs.changeRetry({ from: -1, to: -1 }, undefined, { ...retry, recordId: retry.recordId, queueOffset: 0 })",
  }).map(([source, instead]) => ({
    release: '8293a9ea',
    source,
    instead,
    reason: 'It uses members of `Broker.internals`, which are not promised and have changed.',
  })),
  ...['be74fbf', '323cf92', '2dfedd74', '4327c724', '516793fa'].map((release) => ({
    release,
    source: "test('a listener that ends after the invisible time",
    reason: 'It waits until the success of a slow listener is discarded, which was wrong. Its lease is renewed now.',
  })),
  ...['be74fbf', '323cf92', '2dfedd74', '4327c724', '516793fa', '48ef251a'].map((release) => ({
    release,
    source: "test('several topics and brokers are all asked before any is waited at",
    reason: 'It demands that only one topic is waited at, which made the messages of the others seconds late.',
  })),
  {
    release: 'af0b3b6d',
    source: "test('several topics and brokers are all asked before any is waited at",
    reason: 'It demands that a message is popped while no call is open, which delayed and repeated messages.',
  },
  {
    release: '323cf92',
    source: 'test(`a restart (',
    reason:
      'It restarts before its client has connected, and leaves a stream unread. The corrected test of 2dfedd74 runs.',
  },
];

export const EXCEPTIONS: readonly Exception[] = [...WRONG_RESULTS, ...OPEN_SETS, ...UNTYPED, ...CONFLICTS, ...WIRING];
