// What a gRPC server offers beside its own service, asked with grpc-js and with Node's HTTP/2.

import assert from 'node:assert/strict';
import { on, once } from 'node:events';
import { connect } from 'node:http2';
import { type AddressInfo, createServer } from 'node:net';
import { type TestContext, test } from 'node:test';
import { Client, credentials } from '@grpc/grpc-js';
import protobuf from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor.js';
import { FakeClock, NO_FAIL_STOP, silentLogger } from '../../common/index.ts';
import { codecOf } from '../protocol/codec.ts';
import { PACKAGE, SERVICE_NAME } from '../protocol/definition.ts';
import { GrpcStatus } from '../protocol/grpc-status.ts';
import { descendants } from '../protocol/schema.ts';
import { GrpcServer } from './grpc-server.ts';
import { ServingStatus } from './health.ts';
import { dataFrames, frame, Http2Peer, int32, openCall } from './http2-peer.test.support.ts';
import { FrameType } from './http2-protocol.ts';
import { framed } from './message-reader.ts';

const { NOT_SERVING, SERVICE_UNKNOWN, SERVING } = ServingStatus;

async function served(t: TestContext, canServe = async () => true) {
  const clock = new FakeClock();
  const options = {
    clock,
    canServe,
    logger: silentLogger,
    failStop: NO_FAIL_STOP,
    messageLimit: 1024,
    callLimit: 99,
    idleMs: 1e9,
  };
  const server = new GrpcServer({ ...options, method: () => undefined });
  const listener = createServer((socket) => server.accept(socket)).listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const address = `127.0.0.1:${(listener.address() as AddressInfo).port}`;
  const client = new Client(address, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  t.after(async () => {
    client.close();
    listener.close();
    await server.close();
  });
  /** Sends one request. `next` gives each answer in turn, and then the gRPC status as `{ code }`. */
  const ask = (path: string, types: string, request: object) => {
    const packageName = path.slice(0, path.lastIndexOf('.'));
    const { encode } = codecOf<object>(`${types}Request`, packageName);
    const { decode } = codecOf<object>(`${types}Response`, packageName);
    const call = client.makeServerStreamRequest(`/${path}`, (one) => Buffer.from(encode(one)), decode, request);
    const answers = on(call, 'data');
    return {
      // biome-ignore lint/suspicious/noExplicitAny: The answers are of many types.
      next: (): Promise<any> =>
        answers.next().then(
          ({ value }) => value![0],
          ({ code }) => ({ code }),
        ),
    };
  };
  const health = (method: string, service = '') => ask(`grpc.health.v1.Health/${method}`, 'HealthCheck', { service });
  const reflect = (request: object, version = 'v1') =>
    ask(`grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`, 'ServerReflection', request).next();
  return { address, clock, health, reflect, server };
}

test('health says NOT_SERVING while the proxy starts, is isolated or stops, and SERVING otherwise', async (t) => {
  let hasBrokers = false;
  const { clock, health, server } = await served(t, async () => hasBrokers);
  const watch = health('Watch', SERVICE_NAME);
  assert.equal((await watch.next()).status, NOT_SERVING);
  assert.equal((await health('Check').next()).status, NOT_SERVING);
  hasBrokers = true;
  clock.advance(1_000);
  assert.equal((await watch.next()).status, SERVING);
  hasBrokers = false;
  assert.equal((await health('Check').next()).status, SERVING);
  server.setIsolated(true);
  assert.equal((await watch.next()).status, NOT_SERVING);
  server.setIsolated(false);
  assert.equal((await watch.next()).status, SERVING);
  await server.close(1_000);
  assert.equal((await watch.next()).status, NOT_SERVING);
  assert.deepEqual(await watch.next(), { code: GrpcStatus.UNAVAILABLE });
});

test('health knows no other service, and takes no long request', async (t) => {
  const { health } = await served(t);
  assert.deepEqual(await health('Check', 'other').next(), { code: GrpcStatus.NOT_FOUND });
  assert.equal((await health('Watch', 'other').next()).status, SERVICE_UNKNOWN);
  assert.deepEqual(await health('Check', 'x'.repeat(5000)).next(), { code: GrpcStatus.RESOURCE_EXHAUSTED });
});

test('both versions of reflection list the services, and say what they do not know', async (t) => {
  const { reflect } = await served(t);
  for (const version of ['v1', 'v1alpha']) {
    const { listServicesResponse } = await reflect({ listServices: '' }, version);
    assert.deepEqual(listServicesResponse.service.map(({ name }: { name: string }) => name).sort(), [
      SERVICE_NAME,
      'grpc.health.v1.Health',
      'grpc.reflection.v1.ServerReflection',
      'grpc.reflection.v1alpha.ServerReflection',
    ]);
    for (const request of [{ fileByFilename: 'none.proto' }, { fileContainingSymbol: 'None' }]) {
      assert.equal((await reflect(request, version)).errorResponse.errorCode, GrpcStatus.NOT_FOUND);
    }
  }
});

test('reflection describes every message, enumeration and method as the files of the official client do', async (t) => {
  const { reflect } = await served(t);
  const { fileDescriptorResponse } = await reflect({ fileContainingSymbol: `${SERVICE_NAME}.SendMessage` });
  const file = fileDescriptorResponse.fileDescriptorProto.map((one: Buffer) =>
    descriptor.FileDescriptorProto.decode(one),
  );
  const ours = (
    protobuf.Root as unknown as { fromDescriptor(set: object, options: object): protobuf.Root }
  ).fromDescriptor({ file }, { keepCase: true });
  const official = new protobuf.Root();
  official.resolvePath = (_, name) => `node_modules/rocketmq-client-nodejs/proto/${name}`;
  official.loadSync('apache/rocketmq/v2/service.proto', { keepCase: true });
  const wanted = factsOf(official);
  assert.ok(wanted.length > 300);
  // The current definitions have these too, which that client's files lack.
  const newer = [
    '.apache.rocketmq.v2.Code INVALID_CLIENT_PROPERTIES,40021',
    '.apache.rocketmq.v2.Settings.client_properties 9,string,false,true,',
  ];
  assert.deepEqual(
    factsOf(ours).filter((fact) => !wanted.includes(fact)),
    newer,
  );
  assert.deepEqual(
    factsOf(ours).filter((fact) => !newer.includes(fact)),
    wanted,
  );
});

/** One line for each field, value and method of RocketMQ's package. */
function factsOf(root: protobuf.Root): string[] {
  const typeOf = (field: protobuf.Field): string => field.resolvedType?.fullName ?? field.type;
  const facts = descendants(root.resolveAll().lookup(PACKAGE)!).flatMap((object) => {
    const { fullName } = object;
    if (object instanceof protobuf.Enum) return Object.entries(object.values).map((pair) => `${fullName} ${pair}`);
    if (object instanceof protobuf.Service) {
      return object.methodsArray.map(({ name, ...method }) => {
        const types = [method.resolvedRequestType!.name, method.resolvedResponseType!.name];
        return `${name} ${types} ${Boolean(method.requestStream)} ${Boolean(method.responseStream)}`;
      });
    }
    if (!(object instanceof protobuf.Type)) return [];
    return object.fieldsArray.map(
      (one) => `${one.fullName} ${[one.id, typeOf(one), one.repeated, one.map, one.partOf?.name]}`,
    );
  });
  return facts.sort();
}

test('a client that asks reflection without reading the answers is refused', async (t) => {
  const { server } = await served(t);
  const request = codecOf('ServerReflectionRequest', 'grpc.reflection.v1').encode({
    fileContainingSymbol: SERVICE_NAME,
  });
  const peer = new Http2Peer(server);
  peer.send(openCall(1, '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo'));
  peer.send(dataFrames(1, Buffer.concat(new Array(2_500).fill(framed(request)))));
  await peer.bytes();
  peer.send(...[0, 1].map((id) => frame(FrameType.WINDOW_UPDATE, 0, id, int32(2 ** 30))));
  assert.equal(await peer.status(1), GrpcStatus.RESOURCE_EXHAUSTED);
});

test('what is not gRPC gets 415, and an unknown compression gets the list of known ones', async (t) => {
  const { address } = await served(t);
  const session = connect(`http://${address}`);
  t.after(() => session.destroy());
  const ask = async (headers: Record<string, string>, body: Buffer) => {
    const stream = session.request({ ':method': 'POST', ':path': '/grpc.health.v1.Health/Check', ...headers });
    const [answer] = await once(stream.end(body).resume(), 'response');
    return answer;
  };
  for (const type of ['application/json', 'application/grpc-web']) {
    for (const size of [2, 1_000_000]) {
      assert.equal((await ask({ 'content-type': type }, Buffer.alloc(size)))[':status'], 415);
    }
  }
  const grpc = { 'content-type': 'application/grpc' };
  assert.equal((await ask({ ...grpc, ':method': 'PUT' }, Buffer.alloc(5)))[':status'], 405);
  const answer = await ask({ ...grpc, 'grpc-encoding': 'snappy' }, Buffer.from([1, 0, 0, 0, 1, 0]));
  assert.deepEqual([answer['grpc-status'], answer['grpc-accept-encoding']], ['12', 'gzip,deflate']);
});
