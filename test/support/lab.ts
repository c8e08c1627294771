/**
 * Creates the lab, the sandbox for tests with real Docker engines, by running the calling program again in its own network, mount
 * and PID namespaces. Firewall rules, mounts, processes and the files below /run and /dev/shm vanish with those namespaces,
 * however the program exits.
 */
import { spawn, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'

const programs = ['dockerd', 'docker-registry', 'busybox', 'tini', 'ip', 'iptables', 'unshare', 'nsenter', 'setpriv']
const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']

/** The lab's own address on the bridge that connects its simulated hosts. */
export const labAddress = '10.99.0.254'

const setUp = `set -e
for dir in /run /dev/shm /etc/docker; do [ ! -d $dir ] || mount -t tmpfs lab $dir; done
mkdir /run/lab /run/netns
mount --bind /run/netns /run/netns
mount --make-shared /run/netns
ip link set lo up
ip link add lab address 02:00:00:00:00:fe type bridge
ip addr add ${labAddress}/24 dev lab
ip link set lab up
echo 1 > /proc/sys/net/ipv4/ip_forward
exec tini -- "$@"`

/** Control groups belong to no namespace. This script removes the lab's groups once its standard input closes. */
const janitor = `read _
for try in $(seq 100); do
  left=
  for dir in /sys/fs/cgroup/"$1" /sys/fs/cgroup/*/"$1"; do [ ! -d "$dir" ] || find "$dir" -depth -type d -delete || left=1; done
  [ -n "$left" ] || exit 0
  sleep 0.1
done`

/** Why this machine cannot run engines, or undefined if it can. */
export function labBlocker(): string | undefined {
  if (process.env.SKEIN_LAB !== undefined) return undefined
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'Docker engines need root on Linux'
  const missing = programs.filter((name) => spawnSync('sh', ['-c', `command -v ${name}`]).status !== 0)
  if (missing.length > 0) return `not installed: ${missing.join(', ')}`
  return spawnSync('unshare', [...namespaces, 'true']).status === 0 ? undefined : 'this machine allows no new namespaces'
}

/** Inside the lab, returns its name. Outside, runs this program in a new lab and exits with its code. */
export function isolate(): string {
  if (process.env.SKEIN_LAB !== undefined) return process.env.SKEIN_LAB
  const name = `skein-lab-${randomUUID()}`
  spawn('sh', ['-c', janitor, 'sh', name], {
    env: { PATH: process.env.PATH },
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  const program = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  // No setting may lead to an engine or a proxy outside.
  const env = Object.fromEntries(Object.entries(process.env).filter(([key]) => !/^DOCKER_|_proxy$/i.test(key)))
  // Blocking keeps this process's test framework from timing out.
  const { status } = spawnSync(
    'setpriv',
    ['--pdeathsig', 'KILL', 'unshare', ...namespaces, 'sh', '-c', setUp, 'sh', ...program],
    {
      env: { ...env, SKEIN_LAB: name, HOME: '/run/lab' },
      stdio: 'inherit',
    },
  )
  process.exit(status ?? 1)
}
