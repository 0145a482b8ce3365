// Encodes our definitions as google.protobuf.FileDescriptorProto, the form in which reflection hands them out. The
// field numbers are those of descriptor.proto. The library's own extension for this is not used, because loading it
// adds methods to classes that the user's program shares with us.

import protobuf from 'protobufjs';
import { descendants, SCHEMA, SCHEMA_FILES, type SchemaFile } from './schema.ts';
import { WireWriter } from './wire-writer.ts';

export interface FileDescriptor {
  readonly name: string;
  readonly imports: readonly string[];
  /** The full names of its services. */
  readonly services: readonly string[];
  /** The full names of all that it defines, methods and fields included. */
  readonly symbols: ReadonlySet<string>;
  readonly bytes: Buffer;
}

/** The numbers of FieldDescriptorProto.Type that our definitions use. */
const SCALARS: Readonly<Record<string, number>> = { float: 2, int64: 3, int32: 5, bool: 8, string: 9, bytes: 12 };
const TYPE_MESSAGE = 11;
const TYPE_ENUM = 14;
const LABEL_OPTIONAL = 1;
const LABEL_REPEATED = 3;

export function fileDescriptors(): FileDescriptor[] {
  SCHEMA.resolveAll();
  const out = new WireWriter();
  return SCHEMA_FILES.map((file) => {
    writeFile(out.clear(), file);
    return {
      name: file.name,
      imports: file.imports,
      services: file.members.filter((member) => member instanceof protobuf.Service).map(symbolOf),
      symbols: new Set(file.members.flatMap(descendants).flatMap(symbolsOf)),
      bytes: Buffer.from(out.view()),
    };
  });
}

function symbolOf(object: protobuf.ReflectionObject): string {
  return object.fullName.slice(1);
}

function symbolsOf(object: protobuf.ReflectionObject): string[] {
  const own = symbolOf(object);
  if (object instanceof protobuf.Service) return [own, ...object.methodsArray.map(symbolOf)];
  if (object instanceof protobuf.Type) return [own, ...object.fieldsArray.map(({ name }) => `${own}.${snake(name)}`)];
  return [own];
}

/** Undoes the parser's change of names to camel case. */
function snake(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** Writes a field that is a message. Every message of a descriptor has its name in field 1. */
function named(out: WireWriter, field: number, name: string, writeRest?: () => void): void {
  const start = out.begin(field);
  out.string(1, name);
  writeRest?.();
  out.end(start);
}

function writeFile(out: WireWriter, file: SchemaFile): void {
  out.string(1, file.name);
  out.string(2, file.package);
  for (const name of file.imports) out.string(3, name);
  for (const member of file.members) {
    if (member instanceof protobuf.Type) writeMessage(out, 4, member);
    else if (member instanceof protobuf.Enum) writeEnum(out, 5, member);
    else if (member instanceof protobuf.Service) writeService(out, 6, member);
  }
  out.string(12, 'proto3');
}

function writeMessage(out: WireWriter, at: number, type: protobuf.Type): void {
  // Protobuf wraps each `optional` field in a oneof of its own. A descriptor must list those after the declared oneofs.
  const oneofs = [...type.oneofsArray].sort((a, b) => Number(isOptional(a)) - Number(isOptional(b)));
  named(out, at, type.name, () => {
    for (const field of type.fieldsArray) {
      if (field instanceof protobuf.MapField) writeMap(out, type, field);
      else named(out, 2, snake(field.name), () => writeField(out, field, oneofs));
    }
    for (const nested of type.nestedArray) if (nested instanceof protobuf.Enum) writeEnum(out, 4, nested);
    for (const oneof of oneofs) named(out, 8, snake(oneof.name));
  });
}

function isOptional(oneof: protobuf.OneOf): boolean {
  return oneof.fieldsArray[0]!.options?.['proto3_optional'] === true;
}

function writeField(out: WireWriter, field: protobuf.Field, oneofs: readonly protobuf.OneOf[]): void {
  const { partOf, resolvedType } = field;
  const kind = resolvedType instanceof protobuf.Enum ? TYPE_ENUM : (SCALARS[field.type] ?? TYPE_MESSAGE);
  writeShape(out, field.id, field.repeated ? LABEL_REPEATED : LABEL_OPTIONAL, kind, resolvedType?.fullName);
  if (partOf) out.int(9, oneofs.indexOf(partOf));
  out.string(10, field.name);
  if (partOf && isOptional(partOf)) out.int(17, 1);
}

function writeShape(out: WireWriter, id: number, label: number, kind: number | undefined, typeName?: string): void {
  out.int(3, id);
  out.int(4, label);
  out.int(5, kind);
  out.string(6, typeName);
}

/** A map is described as a repeated message of key and value, which has the option `map_entry`. */
function writeMap(out: WireWriter, type: protobuf.Type, field: protobuf.MapField): void {
  const entry = `${field.name[0]!.toUpperCase()}${field.name.slice(1)}Entry`;
  named(out, 2, snake(field.name), () => {
    writeShape(out, field.id, LABEL_REPEATED, TYPE_MESSAGE, `${type.fullName}.${entry}`);
    out.string(10, field.name);
  });
  named(out, 3, entry, () => {
    named(out, 2, 'key', () => writeShape(out, 1, LABEL_OPTIONAL, SCALARS[field.keyType]));
    named(out, 2, 'value', () => writeShape(out, 2, LABEL_OPTIONAL, SCALARS[field.type]));
    const options = out.begin(7);
    out.int(7, 1);
    out.end(options);
  });
}

function writeEnum(out: WireWriter, at: number, { name, values }: protobuf.Enum): void {
  named(out, at, name, () => {
    for (const [valueName, value] of Object.entries(values)) named(out, 2, valueName, () => out.int(2, value));
  });
}

function writeService(out: WireWriter, at: number, service: protobuf.Service): void {
  named(out, at, service.name, () => {
    for (const method of service.methodsArray) {
      named(out, 2, method.name, () => {
        out.string(2, method.resolvedRequestType!.fullName);
        out.string(3, method.resolvedResponseType!.fullName);
        if (method.requestStream) out.int(5, 1);
        if (method.responseStream) out.int(6, 1);
      });
    }
  });
}
