/**
 * Cases for the comparison with Docker Swarm: DNS names, networks and ports. Swarm's virtual addresses and ingress ports need
 * IPVS, so no case connects to them.
 *
 * Each case's `file` is deployed on both Swarm and skein (the two sides), and the results of `observe` are compared. `named`
 * lists the expected differences, each with the warning that skein's deploy must print. `on(n)` pins a service to host n.
 */
import { type Case, idle, image, on, server } from './side.js'

/**
 * `idle` is a service that sleeps, and `server` serves its /etc over HTTP. `resolves(service, name, count)` waits for that many
 * DNS answers. `probe` runs scripts in a service's container, and `succeeds(n, script)` runs one on host n.
 */
export const networkCases: Readonly<Record<string, Case>> = {
  names: {
    file: () => ({
      services: {
        caller: { ...idle, networks: ['back', 'outer'], deploy: on(1) },
        direct: {
          ...server,
          networks: { back: { aliases: ['pool'] } },
          deploy: { endpoint_mode: 'dnsrr', replicas: 2, ...on(2) },
        },
        virtual: { ...idle, networks: ['outer'], deploy: on(3) },
        apart: { ...idle, networks: ['closed'], deploy: on(1) },
        none: { ...idle, networks: ['back'], deploy: { replicas: 0 } },
      },
      networks: {
        back: { driver: 'overlay', ipam: { config: [{ subnet: '10.72.0.0/24' }] } },
        closed: { internal: true, labels: { mine: 'x' }, driver_opts: { 'com.docker.network.driver.mtu': '1300' } },
        outer: { external: true, name: '$OUTSIDE' },
      },
    }),
    async observe(side) {
      await side.resolves('caller', 'tasks.direct', 2)
      await side.resolves('caller', 'tasks.virtual')
      await side.running('apart')
      const names = ['direct', 'virtual', 'VIRTUAL', 'tasks.direct', 'tasks.pool', 'apart', 'none', 'tasks.none']
      return {
        ...(await side.probe('caller', {
          ...Object.fromEntries(names.map((name) => [name, `lookup ${name} | wc -l`])),
          subnet: 'ip address | grep -c 10.72.0',
          request: 'timeout 20 wget -qO- pool/group',
          closedPort: 'nc -w 2 direct 81 </dev/null 2>/dev/null; echo $?',
        })),
        ...(await side.probe('apart', {
          outside: 'ping -c 1 -W 1 10.99.0.254 >/dev/null 2>&1; echo $?',
          mtu: 'cat /sys/class/net/eth0/mtu',
        })),
      }
    },
    named: { direct: /_direct.*dnsrr.*--routed/ },
  },
  attachable: {
    file: () => ({
      services: { attached: { ...server, networks: ['back', 'open'], deploy: { endpoint_mode: 'dnsrr', ...on(2) } } },
      networks: { open: { attachable: true } },
    }),
    async observe(side) {
      await side.resolves('caller', 'tasks.attached')
      const run = (flags = '') =>
        side.succeeds(
          2,
          `docker run --rm --init --network ${side.stack}_open ${flags} ${image} timeout 10 wget -O- attached/group`,
        )
      // The second run adds the `--dns` flag that skein's deploy has suggested.
      return { plain: await run(), advised: await run(/`(--dns .*?)`/.exec(side.output)?.[1]) }
    },
    named: { plain: /attached: the attachable network .*--dns/ },
  },
  ports: {
    file: () => ({
      services: {
        ports: {
          ...server,
          ports: [
            { target: 80, published: 8081, mode: 'host' },
            { target: 53, published: 8053, protocol: 'udp', mode: 'host' },
          ],
          deploy: on(3),
        },
      },
    }),
    async observe(side) {
      await side.resolves('ports', 'tasks.ports')
      const { Ports } = (await side.inspect('ports')).NetworkSettings
      const responses = side.engines.map(({ machine }) => side.succeeds(1, `busybox wget -O- ${machine.address}:8081/group`))
      return { bindings: [Ports['80/tcp']?.[0], Ports['53/udp']?.[0]], answers: await Promise.all(responses) }
    },
  },
}
