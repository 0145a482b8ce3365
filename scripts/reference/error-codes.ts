// Describes every error code. The numbers come from the source, and a test checks that no name is missing.

import { ErrorCode } from '../../src/common/index.ts';
import { Code } from '../../src/proxy/protocol/codes.ts';
import { ResponseCode } from '../../src/remoting/index.ts';
import { ExitCode } from '../../src/server/terminal/exit.ts';
import { codeList, page, table } from './markdown.ts';

export interface CodeTable {
  readonly codes: Readonly<Record<string, unknown>>;
  /** The first cell has one or more names, separated by blanks. */
  readonly rows: ReadonlyArray<readonly [names: string, ...texts: string[]]>;
}

export const ERROR_PAGE: ReadonlyArray<string | CodeTable> = [
  'Match on codes, and not on texts. The text of an error says more, such as the limit that was passed or the setting that would allow the request.',
  '| you have | look at |\n|---|---|\n| the exit code of a `gantry` command | [exit codes](#exit-codes) |\n| the `code` of a `GantryError` in Node | [codes of the library](#codes-of-the-library) |\n| a `responseCode`, or `CODE: n` in an exception of a Java client | [response codes](#response-codes) |\n| a number of five digits from a gRPC client | [codes over gRPC](#codes-over-grpc) |\n| a finding of `gantry doctor` | [findings](findings.md) |',
  '## Exit codes',
  {
    codes: ExitCode,
    rows: [
      ['OK', 'The work is done, or a signal has stopped a server gracefully.'],
      [
        'FAILED',
        'A server could not start, or what was asked for did not happen. For `doctor`, `store verify` and `store diff`: they have found something.',
      ],
      ['USAGE', "The command line can't be understood. Nothing was done."],
    ],
  },
  "If you send a second signal to a server that is shutting down, the server ends at once, and exits with 128 plus the signal's number.",
  '## Codes of the library',
  {
    codes: ErrorCode,
    rows: [
      [
        'MESSAGE',
        "A message is not allowed, or can't be decoded.",
        "The text names the field. Don't send it again as it is.",
      ],
      ['CONFIG_VALUE', 'An argument or a setting has a value that is not allowed.', 'The text says what is allowed.'],
      [
        'OFFSET_RANGE',
        'A read of a `Store` needs an offset that has expired, or that lies beyond the end of its queue.',
        'Rebuild what depends on the missing messages, or read without `from` to begin at the oldest.',
      ],
      [
        'CONFLICT',
        'A condition of `Store.commit` does not hold. Nothing was stored.',
        'Read the key again, and repeat the commit.',
      ],
      ['SUBSCRIPTION', "A subscription's expression can't be understood.", 'Correct the expression.'],
      ['JSON', 'A text is not JSON, for instance the body in `message.json()`.', ''],
      [
        'CLIENT_STATE',
        "The client is not started, is closed, or can't do this in its present mode.",
        'The text says which.',
      ],
      ['NO_ROUTE', 'No broker has the topic, or its broker has no master now.', 'Create the topic, or try again.'],
      ['REMOTING_CONNECT', 'There is no connection. This try has sent nothing.', 'Try again.'],
      [
        'REMOTING_TIMEOUT REMOTING_CLOSED',
        'No answer came. A message may have been stored.',
        'Try again if a duplicate does no harm.',
      ],
      [
        'RESPONSE',
        'The peer has refused. In the client this is a `BrokerError` with `responseCode` and `remark`. A send that is stored, but could still be lost, gives a `NotDurableError`.',
        'See [response codes](#response-codes).',
      ],
      [
        'FRAME HEADER BODY',
        "A peer has sent a frame, a header field or a body that can't be read.",
        'The text names the place.',
      ],
      [
        'BUCKET',
        'The bucket is unavailable, full or refusing, or an object in it is missing or corrupt.',
        'The text names the object and the cause.',
      ],
      ['CONFIG_FILE', "A file of settings or state can't be read.", 'The text names the file.'],
      [
        'CONFIG_UNSUPPORTED',
        'A setting asks for something that is not available, and ignoring it would be dangerous.',
        'See [compatibility](compatibility.md).',
      ],
      [
        'PORT_TAKEN ADDRESS',
        "A port is in use, or an address can't be used.",
        'See [addresses](../operate/deploy.md#listen-and-advertised-addresses).',
      ],
      ['STORE_LOCKED', 'Another process has the store open.', 'Stop that process.'],
      [
        'STORE_FILE_SIZE STORE_DAMAGED',
        'A file has the wrong length, or corruption that a start may not repair by itself.',
        'See [a store that does not start](../operate/runbooks.md#broker-does-not-start).',
      ],
      ['STORE_UNWRITABLE STORE_CLOSED', "The store can't be written, or is closed.", ''],
      [
        'IO DISK_FULL',
        'The system has refused an operation on a file, or the disk has no space.',
        'Remove the cause. Sends are taken again when there is space.',
      ],
      [
        'FSYNC_FAILED',
        'A sync of the log has failed, and the store takes no more writes.',
        'Check the disk, and restart the broker.',
      ],
      [
        'REMOVED',
        'A message was removed from the log while it was being read.',
        "Continue at the queue's first offset.",
      ],
      [
        'INVARIANT',
        'Gantry has found a bug of its own, and this broker, store or client has stopped. A server exits with 1; your program continues.',
        'Close it, start a new one, and report the text.',
      ],
      [
        'NUMBER_RANGE',
        'A 64-bit value in a file or frame is too large for a JavaScript number.',
        'The bytes are probably corrupt.',
      ],
    ],
  },
  '## Response codes',
  "These are RocketMQ's codes, in the answers of brokers, name servers and controllers.",
  '### Any request',
  {
    codes: ResponseCode,
    rows: [
      ['SUCCESS', ''],
      ['SYSTEM_ERROR', 'The request has failed for a reason that has no code of its own. Read the remark.'],
      [
        'SYSTEM_BUSY',
        'The broker is [overloaded](../design/network.md#when-a-send-is-refused-as-busy), or is a slave. Nothing was stored.',
      ],
      ['REQUEST_CODE_NOT_SUPPORTED', 'This server does not serve the request.'],
      [
        'SERVICE_NOT_AVAILABLE',
        "The broker can't serve this now: its disk is full, has failed or is overdue with a sync, it is stopping or being drained, or it is not the master.",
      ],
      ['VERSION_NOT_SUPPORTED', 'A request to a proxy names no broker, as with some older clients.'],
      [
        'NO_PERMISSION',
        '[Access control](../operate/security.md), or the permission of the broker, topic or group, forbids it.',
      ],
      ['TOPIC_NOT_EXIST', 'The topic is unknown.'],
      ['QUERY_NOT_FOUND', 'The offset, message or setting that was asked for does not exist.'],
      ['SUBSCRIPTION_GROUP_NOT_EXIST', 'The group is unknown, and the broker may not create it.'],
      ['INVALID_PARAMETER', 'A field has a value that is not allowed.'],
      [
        'BROKER_NOT_EXIST',
        'A [broker container](commands.md#a-broker-container) does not have the broker that it is asked to remove.',
      ],
      ['NOT_LEADER_FOR_QUEUE', 'The queue of a static topic has moved. Clients ask for the route again.'],
      [
        'ILLEGAL_OPERATION',
        'A recall or the end of a transaction is too late or invalid, or a lite subscription is not allowed.',
      ],
    ],
  },
  '### Sends',
  {
    codes: ResponseCode,
    rows: [
      [
        'FLUSH_DISK_TIMEOUT',
        'The message is in the log, but its sync took too long or has failed. Only RocketMQ answers with this code. Gantry answers with `SYSTEM_ERROR`, whose text begins with this name.',
      ],
      [
        'SLAVE_NOT_AVAILABLE',
        'The master has the message, but too few slaves are connected. A slave also refuses recalls and the ends of transactions with it.',
      ],
      [
        'FLUSH_SLAVE_TIMEOUT',
        'The master has the message, but the slaves did not acknowledge it in time. Under a controller, Gantry answers with `SYSTEM_ERROR` instead of this code and the one before it.',
      ],
      ['MESSAGE_ILLEGAL', 'The message is empty or too long, or its properties or its delay are not allowed.'],
      ['LMQ_QUOTA_EXCEEDED', 'The broker has as many light queues as it may have.'],
    ],
  },
  "RocketMQ's clients return 10, 11 and 12 as the `status` of a send, and throw no error. Gantry's `Producer` rejects with a `NotDurableError`, whose `result` has that status. [The guarantees](../concepts/guarantees.md) and [replication](../operate/replication.md#what-send_ok-promises) say what such a message survives.",
  '### Consumers',
  {
    codes: ResponseCode,
    rows: [
      ['PULL_NOT_FOUND POLLING_TIMEOUT', 'A pull or a pop has found nothing new. This is no failure.'],
      [
        'PULL_RETRY_IMMEDIATELY',
        'The pull has found nothing to deliver, and should continue at the next offset that the answer names.',
      ],
      ['PULL_OFFSET_MOVED', 'The offset lies outside the queue, or was reset. The answer names the one to use.'],
      ['SUBSCRIPTION_PARSE_FAILED', "The expression can't be read."],
      [
        'SUBSCRIPTION_NOT_EXIST SUBSCRIPTION_NOT_LATEST',
        "The broker does not know the client's subscription, or knows an older one. A heartbeat repairs that. If a Java client logs `lock heartBeat, but failed`, it has skipped the heartbeat of a rebalance, and waits up to 30 s for its next.",
      ],
      ['FILTER_DATA_NOT_EXIST FILTER_DATA_NOT_LATEST', 'The same holds for an SQL92 filter.'],
      ['CONSUMER_NOT_ONLINE', "An administrator's request needs a client of the group, and none is connected."],
      ['CONSUME_MSG_TIMEOUT', 'That client did not answer in time.'],
      [
        'NO_MESSAGE',
        'An acknowledgement, or a change of the invisible time, names an offset that the queue does not have.',
      ],
      ['POLLING_FULL', 'Too many pops are waiting.'],
      ['LITE_SUBSCRIPTION_QUOTA_EXCEEDED', 'There are too many subscriptions to lite topics.'],
    ],
  },
  '### Controllers',
  {
    codes: ResponseCode,
    rows: [
      [
        'CONTROLLER_FENCED_MASTER_EPOCH CONTROLLER_FENCED_SYNC_STATE_SET_EPOCH',
        'The request names an old epoch of the master, or of the sync state set.',
      ],
      ['CONTROLLER_INVALID_MASTER', 'The sender is not the master.'],
      [
        'CONTROLLER_INVALID_REPLICAS CONTROLLER_BROKER_NOT_ALIVE',
        'A proposed member of the sync state set is unknown, or is not alive.',
      ],
      [
        'CONTROLLER_MASTER_NOT_AVAILABLE CONTROLLER_ELECT_MASTER_FAILED',
        "No broker can be elected, or the one that was named can't.",
      ],
      ['CONTROLLER_INVALID_REQUEST', 'A field is missing or invalid.'],
      ['CONTROLLER_NOT_LEADER', 'Another controller leads.'],
      [
        'CONTROLLER_BROKER_METADATA_NOT_EXIST CONTROLLER_BROKER_NEED_TO_BE_REGISTERED',
        'The broker group is unknown, or the broker has not registered.',
      ],
      ['CONTROLLER_INVALID_CLEAN_BROKER_METADATA', 'The broker may not be removed.'],
      ['CONTROLLER_MASTER_STILL_EXIST', 'No election is needed. The answer names the master.'],
      ['CONTROLLER_ALTER_SYNC_STATE_SET_FAILED', 'The change of the sync state set is refused.'],
      ['CONTROLLER_BROKER_ID_INVALID', "The broker can't have the id that it has applied for."],
    ],
  },
  '### Codes that Gantry does not send',
  "`ResponseCode` also has the following codes, because they are part of RocketMQ's protocol.",
  {
    codes: ResponseCode,
    rows: [
      ['RPC_UNKNOWN RPC_ADDR_IS_NULL RPC_SEND_TO_CHANNEL_FAILED RPC_TIME_OUT'],
      ['TRANSACTION_FAILED TOPIC_EXIST_ALREADY'],
      ['TRANSACTION_SHOULD_COMMIT TRANSACTION_SHOULD_ROLLBACK TRANSACTION_STATE_UNKNOW TRANSACTION_STATE_GROUP_WRONG'],
      ['NO_BUYER_ID NOT_IN_CURRENT_UNIT BROKER_DISPATCH_NOT_COMPLETE BROADCAST_CONSUMPTION'],
      ['FLOW_CONTROL GO_AWAY'],
      ['CONTROLLER_JRAFT_INTERNAL_ERROR CONTROLLER_BROKER_LIVE_INFO_NOT_EXISTS'],
      ['USER_NOT_EXIST POLICY_NOT_EXIST'],
    ],
  },
  '## Codes over gRPC',
  'The proxy reports these codes in the field `status` of its response message. The status of the gRPC call itself is OK.',
  {
    codes: Code,
    rows: [
      ['OK', ''],
      ['MULTIPLE_RESULTS', 'The entries of the response have different codes.'],
      ['BAD_REQUEST MESSAGE_CORRUPTED', 'The request is invalid, or a message is.'],
      ['ILLEGAL_TOPIC ILLEGAL_CONSUMER_GROUP ILLEGAL_LITE_TOPIC', 'That name is not allowed.'],
      ['INVALID_CLIENT_PROPERTIES', "The client's [properties](limits.md#client-properties) break a limit."],
      [
        'ILLEGAL_MESSAGE_TAG ILLEGAL_MESSAGE_KEY ILLEGAL_MESSAGE_GROUP ILLEGAL_MESSAGE_PROPERTY_KEY ILLEGAL_MESSAGE_ID',
        'That field of a message is not allowed.',
      ],
      ['INVALID_TRANSACTION_ID INVALID_RECEIPT_HANDLE', "The id or handle can't be used."],
      ['ILLEGAL_FILTER_EXPRESSION', "The expression can't be read."],
      [
        'ILLEGAL_INVISIBLE_TIME ILLEGAL_DELIVERY_TIME ILLEGAL_POLLING_TIME ILLEGAL_OFFSET',
        'That value is out of range.',
      ],
      ['MESSAGE_PROPERTY_CONFLICT_WITH_TYPE', "The message is not of the topic's `message.type`."],
      ['UNRECOGNIZED_CLIENT_TYPE CLIENT_ID_REQUIRED', 'The client has not said what it is, or who.'],
      ['UNAUTHORIZED', 'Access control has refused the call.'],
      [
        'FORBIDDEN',
        'No queue can be read or written, or a client of lite topics has too many unacknowledged messages.',
      ],
      ['MESSAGE_NOT_FOUND', 'There is nothing new. This is no failure.'],
      [
        'TOPIC_NOT_FOUND CONSUMER_GROUP_NOT_FOUND OFFSET_NOT_FOUND',
        "The topic, the group or the group's offset does not exist.",
      ],
      [
        'MESSAGE_BODY_TOO_LARGE MESSAGE_BODY_EMPTY MESSAGE_PROPERTIES_TOO_LARGE',
        'The message has a size that is not allowed.',
      ],
      ['TOO_MANY_REQUESTS', 'The broker is busy or has no master, or the client does not read its answers. Try again.'],
      [
        'LITE_TOPIC_QUOTA_EXCEEDED LITE_SUBSCRIPTION_QUOTA_EXCEEDED',
        'These stand for the response codes 2017 and 2018.',
      ],
      ['INTERNAL_SERVER_ERROR', 'This stands for any other failure or refusal of a broker. Read the text.'],
      [
        'HA_NOT_AVAILABLE MASTER_PERSISTENCE_TIMEOUT SLAVE_PERSISTENCE_TIMEOUT',
        'These stand for the response codes 11, 10 and 12: the message is stored, less safely than the settings ask.',
      ],
      ['NOT_IMPLEMENTED', 'The broker does not serve the request.'],
      ['PROXY_TIMEOUT', 'The broker did not answer the proxy in time. A message may have been stored.'],
    ],
  },
  'The protocol also defines the following codes, which Gantry does not send.',
  {
    codes: Code,
    rows: [
      ['ILLEGAL_ACCESS_POINT PAYMENT_REQUIRED NOT_FOUND REQUEST_TIMEOUT'],
      ['PAYLOAD_TOO_LARGE PRECONDITION_FAILED REQUEST_HEADER_FIELDS_TOO_LARGE INTERNAL_ERROR'],
      ['UNSUPPORTED VERSION_UNSUPPORTED VERIFY_FIFO_MESSAGE_UNSUPPORTED FAILED_TO_CONSUME_MESSAGE'],
    ],
  },
];

function codeTable({ codes, rows }: CodeTable): string {
  if (codes === ErrorCode) {
    return table(
      ['code', 'meaning', 'what to do'],
      rows.map(([names, ...texts]) => [codeList(names), ...texts]),
    );
  }
  const numbers = (names: string): string =>
    names
      .split(' ')
      .map((name) => codes[name])
      .join(', ');
  return table(
    ['code', 'name', 'meaning'].slice(0, rows[0]!.length + 1),
    rows.map(([names, ...texts]) => [numbers(names), codeList(names), ...texts]),
  );
}

export function errorCodesPage(): string {
  return page('Error codes', ...ERROR_PAGE.map((part) => (typeof part === 'string' ? part : codeTable(part))));
}
