export { isOfLibrary, LIBRARY_HOST, listMark, startOfOpenList } from './atomic-list.ts';
export { type BatchInput, BatchMember, encodeBatch, readBatchMember } from './batch.ts';
export { ASYNC_COMPRESSION_BYTES, COMPRESSED_ZLIB, compressBody, decompressBody } from './compression.ts';
export { delayFault, delayProperty } from './delay-property.ts';
export { DELIVERY_PROPERTIES } from './delivery-properties.ts';
export { innerMessages, isInnerBatch } from './inner-batch.ts';
export { lastErrorText, setLastError } from './last-error.ts';
export {
  BLANK_BYTES,
  BODY_CRC_AT,
  bornHostBytes,
  CRC_PROPERTY_BYTES,
  CRC_PROPERTY_NAME,
  FIXED_BYTES,
  FLAG_AT,
  isCounted,
  MAGIC_BLANK,
  MAGIC_V1,
  MAGIC_V2,
  MAX_PROPERTIES_BYTES,
  MAX_V1_TOPIC_CHARS,
  MIN_RECORD_BYTES,
  PHYSICAL_OFFSET_AT,
  QUEUE_ID_AT,
  QUEUE_OFFSET_AT,
  SYS_FLAG_AT,
  SysFlag,
  storeHostBytes,
} from './layout.ts';
export {
  ENTRY_HEAD_BYTES,
  ENTRY_MAGIC,
  type EntryHead,
  frameSizeAt,
  headBytesAt,
  isFillerAt,
  readEntryHead,
  readFrame,
  writeEntryHead,
  writeFiller,
} from './log-frame.ts';
export { batchDecoder, decodeMessages, RepeatedFields, type StoredMessage, toMessage } from './message.ts';
export {
  createOffsetMessageId,
  decodeOffsetMessageId,
  hostField,
  hostText,
  IdsOfHost,
  OffsetMessageIds,
  UniqueIds,
  writeHexWord,
} from './message-id.ts';
export * from './message-type.ts';
export * from './pop/index.ts';
export {
  forEachProperty,
  type NameBytes,
  nameBytes,
  PropertyTable,
  parseProperties,
  parsePropertyBytes,
  propertiesText,
  propertiesTextInJavaOrder,
} from './properties.ts';
export { PropertyBytes } from './property-bytes.ts';
export { hasCrcName, resemblesCrcProperty } from './property-crc.ts';
export { isSystemProperty, PropertyName, RESERVED_PROPERTIES } from './property-names.ts';
export { decodeRecallHandle, encodeRecallHandle, type RecallHandle, recallHandleOf } from './recall-handle.ts';
export { describeRecord } from './record-fields.ts';
export { RecordOutcome, RecordView, readRecord, Verify } from './record-reader.ts';
export {
  copy,
  placeRecord,
  propertiesBytes,
  RecordSource,
  recordBytes,
  recordVersion,
  sysFlagWithHosts,
  writeRecord,
} from './record-writer.ts';
export * from './selection.ts';
export { type LetterPlace, SettledLetters } from './settled-letters.ts';
export { setTimerId, withRealId } from './timer-id.ts';
