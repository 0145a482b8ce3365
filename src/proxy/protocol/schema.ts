// Parses all protobuf definitions of the proxy. The program that runs Gantry may use the same copy of the protobuf
// library, so we change only objects that we have made, and rely on none of the library's global options.

import protobuf from 'protobufjs';
import { DEFINITION } from './definition.ts';
import { STANDARD_DEFINITIONS } from './standard-definitions.ts';

export interface SchemaFile {
  readonly name: string;
  readonly package: string;
  readonly imports: readonly string[];
  /** The messages, enumerations and services at its top level. */
  readonly members: readonly protobuf.ReflectionObject[];
}

export const SCHEMA: protobuf.Root = new protobuf.Root();

export const SCHEMA_FILES: readonly SchemaFile[] = Object.entries({
  ...STANDARD_DEFINITIONS,
  'apache/rocketmq/v2/service.proto': DEFINITION,
}).map(([name, text]) => addFile(name, text));

function addFile(name: string, text: string): SchemaFile {
  const earlier = new Set(descendants(SCHEMA));
  const parsed = protobuf.parse(text, SCHEMA, { keepCase: false });
  const members = SCHEMA.define(parsed.package!).nestedArray.filter((member) => !earlier.has(member));
  for (const type of members.flatMap(descendants)) {
    // Without this, a 64-bit field that is missing from a message would read as a Long object, not as the number 0.
    if (type instanceof protobuf.Type) for (const field of type.fieldsArray) field.long = false;
  }
  return { name, package: parsed.package!, imports: parsed.imports ?? [], members };
}

/** Returns the object and all that is nested in it. */
export function descendants(object: protobuf.ReflectionObject): protobuf.ReflectionObject[] {
  return [object, ...(object instanceof protobuf.Namespace ? object.nestedArray.flatMap(descendants) : [])];
}
