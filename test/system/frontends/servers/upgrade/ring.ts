/**
 * The "ring" is a workload that detects failed calls on a routed network during a server upgrade. Each of the three servers runs
 * one container, which keeps calling the container on the next server by its name, and logs the outcome of each call.
 */

import { eventually } from '../../../../support/engine.js'
import type { Servers } from '../../../../support/servers.js'

const hosts = [1, 2, 3]

/** The image's web server responds with the caller's address. */
const importImage = `set -e; mkdir -p ring-image/bin ring-image/www/cgi-bin; cd ring-image
  cp /bin/busybox bin; chroot . /bin/busybox --install -s /bin
  printf '#!/bin/sh\\necho; echo $REMOTE_ADDR\\n' >www/cgi-bin/caller; chmod +x www/cgi-bin/caller
  tar -c . | docker import - ring:1`

function serviceOn(n: number) {
  // A proxy on the way would hide the caller's address. Compose reads $$ as $.
  const call = `[ "$$(timeout 20 wget -qO- http://tasks.s${(n % 3) + 1}/cgi-bin/caller)" = "$$(hostname -i)" ]`
  const script = `httpd -p 0.0.0.0:80 -h /www; until ${call} 2>/dev/null; do sleep 1; done
    while :; do ${call} && echo ok || echo "failed at $$(date)"; sleep 0.2; done`
  return {
    image: 'ring:1',
    init: true,
    command: ['sh', '-c', script],
    deploy: { placement: { constraints: [`node.hostname==h${n}`] } },
  }
}

export const deployRing = 'cd ring; SKEIN_DIR=/var/lib/skein skein stack deploy --routed -c compose.yaml ring'

export async function startRing(servers: Servers): Promise<void> {
  await Promise.all(hosts.map((n) => servers.on(n, importImage)))
  const services = Object.fromEntries(hosts.map((n) => [`s${n}`, serviceOn(n)]))
  await servers.on(1, 'mkdir ring; cat >ring/compose.yaml', JSON.stringify({ services }))
  await servers.on(1, deployRing)
  for (const n of hosts) await eventually(`s${n} reaches the next`, async () => (await outcomesOn(servers, n)).includes('ok'))
}

/** Returns the number of successful calls, and the failures, since each container's first success. */
export async function auditRing(servers: Servers) {
  const all = await Promise.all(hosts.map((n) => outcomesOn(servers, n)))
  const outcomes = all.flatMap((lines) => lines.slice(lines.indexOf('ok')))
  const failed = outcomes.filter((line) => line !== 'ok')
  return { succeeded: outcomes.length - failed.length, failed }
}

async function outcomesOn(servers: Servers, n: number): Promise<string[]> {
  return (await servers.on(n, `docker logs "$(docker ps -qf name=ring.s${n})" 2>&1`)).split('\n')
}
