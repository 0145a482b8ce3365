// The pre-stop hook of a name server. It waits while the controllers have a quorum only with the one in this pod.
const [hosts, port, seconds] = process.argv.slice(1);
const all = hosts.split(',');
const others = all.filter((host) => !host.startsWith(`${process.env.POD_NAME}.`));
// A silent DNS server makes each look-up take 5 s, and must not make the other controllers seem to be down.
const isReady = (host) =>
  fetch(`http://${host}:${port}/readyz`, { method: 'HEAD', signal: AbortSignal.timeout(15_000) }).then(
    (answer) => answer.ok,
    () => false,
  );
for (const endMs = Date.now() + seconds * 1000; Date.now() < endMs; ) {
  const ready = (await Promise.all(others.map(isReady))).filter(Boolean);
  if (ready.length !== Math.floor(all.length / 2)) break;
  await new Promise((resolve) => setTimeout(resolve, 1000));
}
