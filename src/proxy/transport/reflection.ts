// Serves gRPC's reflection, by which tools such as grpcurl learn the services and messages of a server. As in RocketMQ,
// it needs no credentials, because it reveals only the published definitions.

import { codecOf } from '../protocol/codec.ts';
import { type FileDescriptor, fileDescriptors } from '../protocol/descriptors.ts';
import { GrpcStatus } from '../protocol/grpc-status.ts';
import type { GrpcCall } from './grpc-call.ts';
import { type Methods, onRequests } from './standard-calls.ts';

interface ReflectionRequest {
  readonly host: string;
  /** The name of the one field below that is set. */
  readonly messageRequest: string | undefined;
  readonly fileByFilename: string;
  readonly fileContainingSymbol: string;
  readonly allExtensionNumbersOfType: string;
}

/** The messages of both versions are the same on the wire. */
const REQUEST = codecOf<ReflectionRequest>('ServerReflectionRequest', 'grpc.reflection.v1');
const RESPONSE = codecOf<object>('ServerReflectionResponse', 'grpc.reflection.v1');

export class Reflection {
  readonly methods: Methods = new Map(
    ['v1', 'v1alpha'].map((version) => [
      `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`,
      (call) => this.#serve(call),
    ]),
  );
  /** The descriptors are built at the first request, since most servers never get one. */
  #files: readonly FileDescriptor[] | undefined;

  #serve(call: GrpcCall): void {
    const respond = (request: ReflectionRequest): void => {
      // An answer can be a thousand times as long as its request.
      if (call.isBackedUp) call.end(undefined, GrpcStatus.RESOURCE_EXHAUSTED, 'the client does not read its answers');
      else call.write(RESPONSE.encode({ validHost: request.host, originalRequest: request, ...this.#answer(request) }));
    };
    onRequests(call, REQUEST, respond, () => call.end());
    call.watch({ stopping: () => call.end(undefined, GrpcStatus.UNAVAILABLE, 'the proxy stops') });
  }

  #answer(request: ReflectionRequest): object {
    this.#files ??= fileDescriptors();
    const files = this.#files;
    const { allExtensionNumbersOfType: type, fileByFilename: name, fileContainingSymbol: symbol } = request;
    switch (request.messageRequest) {
      case 'listServices':
        return { listServicesResponse: { service: files.flatMap(({ services }) => services).map(named) } };
      case 'fileByFilename': {
        const file = files.find((one) => one.name === name);
        return file === undefined ? failure(GrpcStatus.NOT_FOUND, `no file ${name}`) : withImports(file, files);
      }
      case 'fileContainingSymbol': {
        const file = files.find(({ symbols }) => symbols.has(symbol));
        return file === undefined ? failure(GrpcStatus.NOT_FOUND, `no symbol ${symbol}`) : withImports(file, files);
      }
      case 'allExtensionNumbersOfType':
        if (!files.some(({ symbols }) => symbols.has(type))) return failure(GrpcStatus.NOT_FOUND, `no type ${type}`);
        return { allExtensionNumbersResponse: { baseTypeName: type } };
      case 'fileContainingExtension':
        return failure(GrpcStatus.NOT_FOUND, 'there are no extensions');
      default:
        return failure(GrpcStatus.INVALID_ARGUMENT, 'the request asks for nothing');
    }
  }
}

function named(name: string): object {
  return { name };
}

/** Answers with a file and the files that it imports. One level is enough, because those import nothing. */
function withImports(file: FileDescriptor, files: readonly FileDescriptor[]): object {
  const imported = files.filter(({ name }) => file.imports.includes(name));
  return { fileDescriptorResponse: { fileDescriptorProto: [file, ...imported].map(({ bytes }) => bytes) } };
}

function failure(errorCode: number, errorMessage: string): object {
  return { errorResponse: { errorCode, errorMessage } };
}
