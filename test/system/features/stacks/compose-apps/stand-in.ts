/**
 * Builds a busybox image that replaces every image of a Compose app in the compatibility test. It responds on the app's ports
 * with its host name and the client's address.
 */
import type { TestEngine } from '../../../../support/engine.js'

/** A service as `docker compose config` prints it. */
export interface ComposeService {
  readonly image: string
  readonly container_name?: string
  readonly hostname?: string
  readonly entrypoint?: readonly string[] | null
  readonly healthcheck?: { readonly test?: readonly string[] }
  readonly labels?: Readonly<Record<string, string>>
  readonly depends_on?: object
  readonly networks?: Readonly<Record<string, { readonly ipv4_address?: string } | null>>
  readonly ports?: readonly { target: number; protocol: string; published?: string; host_ip?: string }[]
  readonly volumes?: readonly { type: string; source?: string; target: string; read_only?: boolean }[]
}

export const probePort = 7777

/** In the real images, commands that contain one of these words exit with 0. */
export const oneShotCommandWords = ['seeder', 'migrator.sh']

export async function importStandIn(engine: TestEngine, services: readonly ComposeService[]): Promise<void> {
  const ports = new Set([probePort, ...services.flatMap((each) => firstTcpPort(each)?.target ?? [])])
  // Any process but the main one is a health check, and passes. On the host's network, it must not take other services' ports.
  const program = `#!/bin/busybox sh
[ $$ = 1 ] || [ $PPID = 1 ] || exit 0
case "$*" in ${oneShotCommandWords.map((word) => `*${word}*`).join('|')}) /bin/busybox sleep 3; exit 0;; esac
[ -e /sys/class/net/docker0 ] || for port in ${[...ports].join(' ')}; do /bin/busybox httpd -p 0.0.0.0:$port -h /www; done
trap 'exit 0' TERM INT; /bin/busybox sleep 9999 & wait
`
  const commands = services.flatMap(({ entrypoint, healthcheck: { test = [] } = {} }) => [
    ...(entrypoint?.slice(0, 1) ?? []),
    ...(test[0] === 'CMD' ? test.slice(1, 2) : []),
  ])
  const files = {
    ...Object.fromEntries(['/stand-in', 'sh', ...commands].map((name) => [name.includes('/') ? name : `/bin/${name}`, program])),
    '/www/cgi-bin/who': `#!/bin/busybox sh\nread name </etc/hostname; printf 'Content-Type: text/plain\\r\\n\\r\\n%s' "$name $REMOTE_ADDR"\n`,
  }
  await engine.importBusybox('stand-in', { files, changes: ['ENTRYPOINT ["/stand-in"]'] })
  for (const { image } of services) {
    const [repo = '', tag = 'latest'] = image.split(':')
    await engine.docker.getImage('stand-in').tag({ repo, tag })
  }
}

export function firstTcpPort({ ports }: ComposeService) {
  return ports?.find(({ protocol }) => protocol === 'tcp')
}
