// The Helm chart, with the programs that the PATH has. A test is skipped if one of its programs is missing.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { after, type TestContext, test } from 'node:test';
import { promisify } from 'node:util';
import { parse, parseAllDocuments } from 'yaml';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { Subprocess } from '../../src/common/subprocess.test.support.ts';
import { until } from '../../src/common/until.test.support.ts';
import { selfSignedCertificate } from '../../src/remoting/certificate.ts';

const folder = mkdtempSync(join(tmpdir(), 'gantry-chart-'));
after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
const PATH = process.env['PATH'] ?? '';
/** No program sees the user's own cluster. */
const env = { PATH, HOME: folder, KUBECONFIG: join(folder, 'kubeconfig') };
const page = readFileSync('docs/kubernetes.md', 'utf8');
const blocks = Array.from(page.matchAll(/```\w+\n(.*?)```/gs), ([, code]) => code!);
const alerts = readFileSync('conf/alerts.yaml', 'utf8');

function needs(...programs: string[]): { skip: string | false } {
  const missing = programs.filter((name) => !PATH.split(delimiter).some((at) => existsSync(join(at, name))));
  return { skip: missing.length > 0 && `needs ${missing.join(', ')}` };
}

async function sh(command: string): Promise<string> {
  return (await promisify(execFile)('sh', ['-ec', command], { env, maxBuffer: 1 << 24 })).stdout;
}

function write(name: string, text: string): string {
  writeFileSync(join(folder, name), text, { mode: 0o600 });
  return join(folder, name);
}

const backupValues = (): string => write('values.yaml', blocks.find((code) => code.includes('gantryBucket'))!);

async function render(options: string) {
  const text = await sh(`helm template mq charts/gantry ${options}`);
  const all = parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
  return (kind: string, name: string) => all.find((one) => one.kind === kind && one.metadata.name === name);
}

test('the chart has the alerts of conf/, and each uses a known metric and links to a heading of the manual', () => {
  assert.equal(readFileSync('charts/gantry/files/alerts.yaml', 'utf8'), alerts);
  const reference = readdirSync('docs/reference').flatMap((name) =>
    name.endsWith('.md') ? `docs/reference/${name}` : [],
  );
  const known = ['docs/operate/monitoring.md', 'conf/grafana-dashboard.json', ...reference]
    .map((path) => readFileSync(path, 'utf8'))
    .join();
  for (const { alert, expr, annotations } of parse(alerts).groups[0].rules) {
    for (const name of expr.match(/(gantry|rocketmq)_\w+/g) ?? []) assert.match(known, RegExp(`\\b${name}\\b`), alert);
    const [path, anchor] = annotations.runbook_url.split('#');
    assert.match(readFileSync(path, 'utf8'), RegExp(`^#+ ${anchor.replaceAll('-', ' ')}\\??$`, 'im'), alert);
  }
});

test("the rules pass promtool, also in the chart's PrometheusRule", needs('helm', 'promtool'), async () => {
  const find = await render(
    '--set prometheusRule.enabled=true,prometheusRule.docsUrl=https://docs.test,serviceMonitor.enabled=true',
  );
  const { spec } = find('PrometheusRule', 'mq-metrics');
  assert.deepEqual(spec, parse(alerts.replaceAll('runbook_url: docs/', 'runbook_url: https://docs.test/')));
  await sh(`promtool check rules conf/alerts.yaml "${write('rules.json', JSON.stringify(spec))}"`);
  const { labels } = find('Service', 'mq-metrics').metadata;
  assert.deepEqual({ ...labels, ...find('ServiceMonitor', 'mq-metrics').spec.selector.matchLabels }, labels);
});

test('Secrets, volumes and a service account reach the brokers, and no other pod', needs('helm'), async () => {
  const find = await render(`-f "${backupValues()}" --set-string proxy.podLabels.team=shop`);
  const { containers, serviceAccountName, volumes } = find('StatefulSet', 'mq-broker-a').spec.template.spec;
  assert.deepEqual(containers[0].envFrom, [{ secretRef: { name: 's3-keys' } }]);
  assert.deepEqual([volumes.at(-1).name, containers[0].volumeMounts.at(-1).name], ['backup', 'backup']);
  assert.match(
    find('ServiceAccount', serviceAccountName).metadata.annotations['eks.amazonaws.com/role-arn'],
    /backup$/,
  );
  const proxy = find('Deployment', 'mq-proxy').spec.template;
  assert.equal(proxy.metadata.labels.team, 'shop');
  assert.doesNotMatch(
    JSON.stringify([proxy, find('StatefulSet', 'mq-namesrv')]),
    /s3-keys|backup-key|serviceAccountName/,
  );
  await assert.rejects(render('--set namesrv.extraEnvs=x'), { stderr: /extraEnvs/ });
  await assert.rejects(render('--set broker.serviceAccount.annotations.a=b'), {
    stderr: /needs broker.serviceAccount.create/,
  });
});

test('network policies open the ports for replicas and controllers to their peers alone', needs('helm'), async () => {
  type Rule = { ports: Array<{ port: number }>; from?: Array<{ podSelector: { matchLabels: object } }> };
  const find = await render('--set brokers=2 --set-json networkPolicy.extraPorts=[15090]');
  const rulesOf = (name: string) =>
    find('NetworkPolicy', name).spec.ingress.map(({ from, ports }: Rule) => [
      ports.map(({ port }) => port),
      from?.map(({ podSelector }) => podSelector.matchLabels),
    ]);
  const group = find('StatefulSet', 'mq-broker-b').spec.selector.matchLabels;
  const { 'app.kubernetes.io/component': _, ...release } = group;
  assert.deepEqual(find('NetworkPolicy', 'mq-broker-b').spec.podSelector.matchLabels, group);
  assert.deepEqual(rulesOf('mq-broker-b'), [
    [[10911, 10909, 5557, 8082, 15090], undefined],
    [[10912], [group]],
  ]);
  assert.deepEqual(rulesOf('mq-namesrv'), [
    [[9876, 5558, 15090], undefined],
    [[9878], [release]],
  ]);
  assert.equal((await render('--set networkPolicy.enabled=false'))('NetworkPolicy', 'mq-namesrv'), undefined);
});

test("a name server's hook waits only while the quorum depends on its controller", async (t) => {
  let asked = 0;
  let ready = 1;
  const server = createServer((_, response) => response.writeHead(asked++ % 2 < ready ? 200 : 503).end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const script = readFileSync('charts/gantry/files/wait-for-quorum.js', 'utf8');
  const words = [
    '--input-type=module',
    '-e',
    script,
    '127.0.0.1,own.test,127.0.0.1',
    `${(server.address() as AddressInfo).port}`,
    '600',
  ];
  const hook = () => promisify(execFile)(process.execPath, words, { env: { POD_NAME: 'own' } });
  const waiting = hook();
  await until(() => asked >= 4, { everyMs: 20 });
  ready = 2;
  await waiting;
  [asked, ready] = [0, 0];
  await hook();
  assert.equal(asked, 2);
});

/** Starts Kubernetes without nodes, on the loopback. */
async function startControlPlane(t: TestContext): Promise<void> {
  const start = (command: string): void => {
    const [program, ...words] = command.split(/\s+/);
    const server = new Subprocess(program!, words, { cwd: folder, env, stdio: 'ignore' });
    t.after(() => server.stop('SIGKILL'));
  };
  // The lease keeps the ports from other tests while the servers start.
  const ports = new Ports().lease();
  const etcd = `http://127.0.0.1:${await ports.take()}`;
  const peer = await ports.take();
  const port = await ports.take();
  t.after(() => ports.release());
  const { cert, key } = selfSignedCertificate(Date.now());
  write('tls.crt', cert);
  write('tls.key', key);
  write('tokens', 'made-up,admin,1,system:masters\n');
  const cluster = { server: `https://127.0.0.1:${port}`, 'insecure-skip-tls-verify': true };
  const lists = {
    clusters: [{ name: 'own', cluster }],
    users: [{ name: 'own', user: { token: 'made-up' } }],
    contexts: [{ name: 'own', context: { cluster: 'own', user: 'own' } }],
  };
  write('kubeconfig', JSON.stringify({ apiVersion: 'v1', kind: 'Config', 'current-context': 'own', ...lists }));
  start(`etcd --data-dir=etcd-${port} --unsafe-no-fsync --listen-client-urls=${etcd} --advertise-client-urls=${etcd}
    --listen-peer-urls=http://127.0.0.1:${peer}`);
  start(`kube-apiserver --etcd-servers=${etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port=${port}
    --endpoint-reconciler-type=none --token-auth-file=tokens --tls-cert-file=tls.crt --tls-private-key-file=tls.key
    --service-account-key-file=tls.crt --service-account-signing-key-file=tls.key --service-account-issuer=own
    --service-cluster-ip-range=10.0.0.0/24`);
  await until(() => sh('kubectl get --raw /readyz').catch(() => undefined), { everyMs: 500 });
  start(`kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0
    --controllers=statefulset,garbagecollector,serviceaccount`);
}

const KUBERNETES = needs('helm', 'kubectl', 'etcd', 'kube-apiserver', 'kube-controller-manager');

test(
  "an API server takes the chart, and the manual's steps enlarge the volumes without a new pod",
  KUBERNETES,
  async (t) => {
    await startControlPlane(t);
    const growing = { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', metadata: { name: 'growing' } };
    await sh(
      `kubectl create -f "${write('class.json', JSON.stringify({ ...growing, provisioner: 'none', allowVolumeExpansion: true }))}"`,
    );
    await sh(`helm install mq charts/gantry -f "${backupValues()}" --set storage.className=growing`);
    const column = async (kind: string, path: string): Promise<string[]> =>
      (await sh(`kubectl get ${kind} -l app.kubernetes.io/component=broker-a -o 'jsonpath={.items[*].${path}}'`)).split(
        ' ',
      );
    await until(async () => (await column('pods', 'metadata.uid')).length === 3, { everyMs: 500 });
    const pods = await column('pods', 'metadata.uid');
    // There is no driver that would bind the claims, and only a bound one may grow.
    for (const claim of await column('pvc', 'metadata.name')) {
      await sh(
        `kubectl patch pvc ${claim} --subresource=status -p '{"status":{"phase":"Bound","capacity":{"storage":"50Gi"}}}'`,
      );
    }
    const revisions = await column('pods', 'metadata.labels.controller-revision-hash');

    await sh(blocks.find((code) => code.includes('--cascade=orphan'))!);
    assert.deepEqual(await column('pvc', 'spec.resources.requests.storage'), ['100Gi', '100Gi', '100Gi']);
    assert.deepEqual(await column('statefulsets', 'spec.volumeClaimTemplates[0].spec.resources.requests.storage'), [
      '100Gi',
    ]);
    await until(async () => (await column('statefulsets', 'status.replicas'))[0] === '3', { everyMs: 500 });
    assert.deepEqual(await column('statefulsets', 'status.updateRevision'), [revisions[0]]);
    assert.deepEqual(await column('pods', 'metadata.uid'), pods);
  },
);

test('a release whose claims have no apiVersion and kind accepts them', KUBERNETES, async (t) => {
  await startControlPlane(t);
  const helpers = readFileSync('charts/gantry/templates/_helpers.tpl', 'utf8');
  const untyped = helpers.replace('apiVersion: v1\n  kind: PersistentVolumeClaim\n  ', '');
  assert.notEqual(untyped, helpers);
  await sh(`cp -r charts/gantry "${folder}/untyped"`);
  write('untyped/templates/_helpers.tpl', untyped);
  await sh(`helm install typed "${folder}/untyped"`);
  const specs = () => sh(`kubectl get statefulsets -o 'jsonpath={.items[*].spec}'`);
  const before = await specs();
  await sh('helm upgrade typed charts/gantry');
  assert.equal(await specs(), before);
});

test('a value replaces only the pods that depend on it', needs('helm'), async () => {
  const templates = async (values: string): Promise<string[]> => {
    const find = await render(`--set brokers=2 --set ${values}`);
    return parts.map((part) =>
      JSON.stringify(find(part === 'proxy' ? 'Deployment' : 'StatefulSet', `mq-${part}`).spec.template),
    );
  };
  const parts = ['broker-a', 'broker-b', 'namesrv', 'proxy'];
  const before = await templates('proxies=2');
  const replaced = {
    'brokers=3,proxies=3': [],
    'replicas=5': ['broker-a', 'broker-b'],
    'settings.fileReservedTime=168': ['broker-a', 'broker-b'],
    'settings.brokerClusterName=shop': ['broker-a', 'broker-b', 'proxy'],
    'settings.maxDelayTimeMills=1000': ['proxy'],
    'settings.orderMessageEnable=true': ['namesrv'],
    'settings.ofANewerImage=1': parts,
  };
  for (const [values, expected] of Object.entries(replaced)) {
    const after = await templates(values);
    assert.deepEqual(
      parts.filter((_, at) => after[at] !== before[at]),
      expected,
      values,
    );
  }
});

test('an unsafe upgrade is refused, and a confirmation counts only once', KUBERNETES, async (t) => {
  await startControlPlane(t);
  const upgrade = (values: string) => sh(`helm upgrade steps charts/gantry --reuse-values --set ${values}`);
  await sh('helm install steps charts/gantry --set brokers=2,acl.enabled=true,acl.adminPassword=a,acl.clusterSecret=b');
  for (const [name, secret] of Object.entries({ same: 'b', other: 'c' })) {
    await sh(
      `kubectl create secret generic ${name} --from-literal=adminPassword=a --from-literal=clusterSecret=${secret}`,
    );
  }
  const refused = {
    'controllers=5,confirm.controllers=2': /only by one at a time/,
    'controllers=1': /only by one at a time/,
    'controllers=4': /controllers add n3 steps-namesrv-3\..*confirm.controllers=2/,
    'controllers=2': /controllers delete n2/,
    'brokers=1': /drain -b broker-b.*confirm.brokers=2/,
    'replicas=2': /confirm.replicas=2/,
    'tls.existingSecret=tls': /change of tls.existingSecret,/,
    'ports.controller=9999': /change of ports.controller,/,
    'acl.clusterSecret=c': /locked out/,
    'acl.existingSecret=other': /locked out/,
    'acl.clusterSecret=c,acl.clusterUser=cluster-2': /users create cluster-2/,
    'acl.adminPassword=c': /users set admin/,
  };
  for (const [values, stderr] of Object.entries(refused)) await assert.rejects(upgrade(values), { stderr }, values);
  await upgrade('brokers=1,confirm.brokers=2');
  await upgrade('brokers=2,replicas=5,proxies=1,acl.existingSecret=same');
  await assert.rejects(upgrade('brokers=1'), { stderr: /confirm.brokers=4/ });
  await upgrade('acl.existingSecret=other,acl.clusterUser=cluster-2,confirm.clusterUser=4');
  await upgrade('settings.fileReservedTime=168');
});

test('the test on Kubernetes runs only where KUBECONFIG names a cluster', async () => {
  const words = ['dist/test/kubernetes/main.js', '--image=a:1', '--from-image=a:0', '--java-image=j:1'];
  for (const named of [{}, { KUBECONFIG: join(folder, 'missing') }]) {
    const running = promisify(execFile)(process.execPath, words, { env: { PATH: folder, HOME: folder, ...named } });
    await assert.rejects(running, { code: 2, stderr: /^usage: KUBECONFIG=/ });
  }
});
