/** What to use in place of the flags of Docker's commands that skein lacks. A test parses every command and flag in here. */

const needless = 'leave it out'
const filter = 'use `--format json`, and filter the output with a tool such as jq'
export const pickFields = 'use `--format json`, and pick the fields with a tool such as jq'
const unsupported = 'services have no such setting, as in Swarm'

/** @param suffix An update has `--mount-add` where a create has `--mount`. */
const forLists = (suffix: string) => ({
  '--add-host': `use \`--host${suffix} NAME:IP\``,
  '--tmpfs': `use \`--mount${suffix} type=tmpfs,target=/tmp\``,
  '--volumes-from, --volume-driver': `use \`--mount${suffix} type=volume,source=NAME,target=/data\``,
  '--net': `use \`--network${suffix} NAME\``,
  '-P, --publish-all': `name each port, as in \`--publish${suffix} 80\``,
  '--gpus': `use \`--generic-resource${suffix} gpu=1\``,
  '--label-file, --annotation': `use \`--label${suffix} KEY=VALUE\``,
})

/** The key `*` is for every command. Each inner key is a comma-separated list of flags. The longest command that matches wins. */
export const flagAlternatives: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  '*': {
    '--filter': filter,
    '--no-trunc': 'use `--wide`',
    '--no-resolve, --digests': pickFields,
    '--with-registry-auth': 'use `skein registry login`, which stores the credentials for the whole cluster',
    '--availability': 'use `skein node drain NODE`, `skein node pause NODE` or `skein node activate NODE`',
    '--resolve-image, --no-resolve-image': `${needless}; a tag is resolved to its digest if the registry responds`,
    '-H, --host': 'use `--connect URL`, or store the cluster with `skein context add NAME`',
    '--tls, --tlsverify, --tlscacert, --tlscert, --tlskey': `${needless}; every connection uses TLS`,
    '--disable-content-trust, --detach-keys': needless,
  },
  '': { '-v': 'use `--version`', '-c': 'use `--context NAME`', '-D, --debug': 'set the variable DEBUG' },
  'ls, ps, services': {
    '-a, --all': `${needless}; the list is complete without it`,
    '-f': filter,
    '-n, --last, -l, --latest, -s, --size, --tree, --cluster': pickFields,
  },
  inspect: { '--pretty, -v, --verbose': `${needless}; the output is indented JSON with all details`, '-f': pickFields },
  logs: {
    '--details, --no-resolve, --no-task-ids, --raw': pickFields,
    '--no-trunc': `${needless}; lines are never truncated`,
  },
  'stack logs': { '--until': 'use `skein service logs SERVICE --until 5m`' },
  'rm, revoke': { '-f, --force, --no-prune, --platform': needless },
  'node rm, image rm': { '-f': 'use `--force`' },
  'run, service create, service update': {
    '--rm':
      'a service stays until `skein service rm SERVICE`; for a command that runs once, use `--mode replicated-job`, or `skein service run SERVICE -- COMMAND`',
    '-i, --interactive, -a, --attach, --sig-proxy':
      'a service runs in the background; for a shell, use `skein task exec -it SERVICE -- sh` or `skein service run -it SERVICE -- sh`',
    '--restart': 'use `--restart-condition any`, which is the default, or on-failure or none',
    '-m, --memory': 'use `--limit-memory 512M`',
    '--memory-reservation': 'use `--reserve-memory 512M`',
    '--cpus, --cpu-quota, --cpu-period, --cpu-count, --cpu-percent': 'use `--limit-cpu 1`',
    '-c, --cpu-shares': 'use `--reserve-cpu 1`',
    '--pids-limit': 'use `--limit-pids 100`',
    '--stop-timeout': 'use `--stop-grace-period 10s`',
    '--link, --network-alias, --ip, --ip6, --expose': `${needless}; services on one network reach each other by name, on any port`,
    '--pull': `${needless}; a deploy resolves the tag, and nodes pull that image`,
    '--pid, --ipc, --uts, --userns, --cgroupns, --cgroup-parent, --runtime, --isolation, --cidfile, --domainname': unsupported,
    '--cpuset-cpus, --cpuset-mems, --memory-swap, --memory-swappiness, --oom-kill-disable, --mac-address': unsupported,
  },
  'run, service create': { ...forLists(''), '--group-add': 'use `--group NAME`' },
  'service update': {
    ...forLists('-add'),
    '--rollback': 'use `skein service rollback SERVICE`',
    '--env-remove': 'use `--env-rm KEY`',
  },
  'service run': { '--rm': `${needless}; the task is always removed` },
  'task exec': {
    '-d, --detach': 'add `&` in the shell',
    '--env-file': 'use `--env KEY=VALUE`',
    '--privileged': 'set it on the service',
  },
  'task stats': { '--no-stream, -a, --all': `${needless}; it prints the running tasks once, and \`skein top\` keeps refreshing` },
  'task cp': { '-a, --archive': needless },
  'stack config': { '--skip-interpolation': 'variables are always filled in' },
  'secret create, config create': {
    '-l': 'use `--label KEY=VALUE`',
    '-d, --driver, --template-driver': 'pass the final value in a file, or on stdin',
  },
  'network create': {
    '-d, --driver, --scope': `${needless}; every network spans the cluster`,
    '--attachable': 'only services can join a network; use `skein service run SERVICE -- COMMAND` for a one-off command',
    '-o': 'use `--opt KEY=VALUE`',
    '--gateway, --ip-range': 'use `--subnet 10.1.0.0/24`',
  },
  events: { '--filter, --until': 'use `--format jsonl`, and filter the output with a tool such as jq' },
}

/** @param path The command that has been read, such as `['service', 'ps']`. */
export function alternativeToFlag(path: readonly string[], flag: string): string | undefined {
  const name = path.join(' ')
  // A subcommand such as `ls` means the same in every group. `run` does not.
  const scopes = [name, ...(path.at(-1) === 'run' ? [] : path.slice(1).slice(-1)), '*']
  // Short flags may be combined, as in `-it`. The parser reports them from the first that it does not know.
  const word = flag.startsWith('--') ? flag : flag.slice(0, 2)
  const advice = scopes.flatMap((scope) => valuesFor(flagAlternatives, scope)).flatMap((flags) => valuesFor(flags, word))[0]
  return advice && `${['skein', ...path].join(' ')} has no ${word}; ${advice}`
}

function valuesFor<T>(table: Readonly<Record<string, T>>, key: string): readonly T[] {
  return Object.entries(table).flatMap(([keys, value]) => (keys.split(', ').includes(key) ? [value] : []))
}
