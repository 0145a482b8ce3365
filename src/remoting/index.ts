// Most bodies are JSON, so the JSON functions are exported here too.

export { type JsonObject, type JsonValue, parseJson, SlabPool, toJson, toJsonBytes } from '../common/index.ts';
export { addressText, hostBytes, ipBytes, isLoopback, plainIp, splitAddress } from './address.ts';
export { addressMatcher, isAddressRange } from './address-ranges.ts';
export { MAX_TABLE_FRAME_BYTES } from './answer-limit.ts';
export {
  AnswerBody,
  type AnswerHolder,
  type AnswerMemory,
  type AnswerWaiter,
  LACKED_BYTES,
  LONG_ANSWER_BYTES,
  MAX_ANSWER_BYTES,
  ROOM_BYTES,
} from './answer-memory.ts';
export { refuseBody, withBodyLimit } from './body-limit.ts';
export { BrokerError } from './broker-error.ts';
export { selfSignedCertificate } from './certificate.ts';
export { expiryFields, expiryFinding, watchCertificates } from './certificate-expiry.ts';
export {
  FLAG_ONEWAY,
  FLAG_RESPONSE,
  isPopTooLate,
  LanguageCode,
  MQ_VERSION,
  NO_MESSAGES,
  NOT_REPLICATED,
  PeerVersion,
  RequestCode,
  ResponseCode,
  SerializeType,
  sendStatusCode,
  UNSAFE_SEND_FIELD,
} from './codes.ts';
export { DescriptorReserve } from './descriptor-reserve.ts';
export { type Dial, dial, keepAlive, type Network, systemNetwork } from './dial.ts';
export { decodeFrame } from './frame.ts';
export { FrameWriter } from './frame-writer.ts';
export { waitForClientsToLeave } from './graceful-stop.ts';
export { type HeaderLayout, HeaderLayouts } from './header-layouts.ts';
export { booleanOf, HeaderView, missingText, notANumberText } from './header-view.ts';
export { InputTurns } from './input-turns.ts';
export { unescapeInto } from './json-unescape.ts';
export { KeptBody } from './kept-body.ts';
export { PROBE_FIELD } from './link-watch.ts';
export { type AnswerListener, LoopbackChannel, type LoopbackPeer, textsOf } from './loopback-channel.ts';
export { budgetFor, MemoryBudget, type Reservation } from './memory-budget.ts';
export { isOutdated, refuseOutdated } from './outdated.ts';
export { confirmExit } from './peer-exit.ts';
export { expectCurrentBuild, isVersionRefusal } from './peer-protocol.ts';
export { WithdrawnError } from './pending-calls.ts';
export { listenOn, localAddressOf, reservePort, type WantedPort } from './ports.ts';
export { Preamble } from './preamble.ts';
export { RemotingClient, type RemotingClientOptions } from './remoting-client.ts';
export {
  type Journaling,
  type RequestKind,
  type RequestName,
  type RequestRow,
  requestCodes,
  requestName,
  requestRow,
  sequenceOf,
} from './request-table.ts';
export * from './route.ts';
export { type HeldInput, RemotingServer, type RemotingServerOptions } from './server.ts';
export { GROUP_PAGES, type PagedTable, ServerRequests, TOPIC_PAGES } from './server-requests.ts';
export { type Credentials, signedFields } from './signing.ts';
export { namesRefusal, type Silence, silenceOf } from './silence.ts';
export { clientOptionsOf, serverOptionsOf } from './socket-settings.ts';
export { peerCertificateOf, TLS_HELLO, Tls, type TlsConfig, type TlsDialer, type TlsMode } from './tls.ts';
export { earlyCloseText, failureText } from './tls-failures.ts';
export type { TlsPaths } from './tls-files.ts';
export { certificatesIn, nodeTls } from './tls-files.ts';
export type {
  AnswerWriter,
  Channel,
  ChannelMeter,
  ExtFields,
  HeldRequest,
  Invoke,
  LocalFields,
  RemotingResponse,
  Request,
  RequestGate,
  RequestGuard,
  RequestHandler,
  Responder,
  ResponseCallback,
  Traffic,
} from './types.ts';
