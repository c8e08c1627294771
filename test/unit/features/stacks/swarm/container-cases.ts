/**
 * Cases for the comparison with Docker Swarm: what a container sees of its settings, files and variables.
 *
 * Each case's `file` is deployed on both Swarm and skein (the two sides), and the results of `observe` are compared. `named`
 * lists the expected differences, each with the warning that skein's deploy must print. `probe` runs scripts in a container, and
 * `on(n)` pins a service to host n.
 */
import { existsSync } from 'node:fs'
import { type Case, idle, image, on } from './side.js'

const userLabels = { labels: { mine: 'x' } }
const literals = ['DOLLARS=pa$$word', 'QUOTED="a b"', 'HASH=a #b', 'SPACE=a ', 'JSON={"a":"b"}', 'SLASH=a\\nb']
const printVariables = (...names: string[]) =>
  Object.fromEntries(names.map((name) => [name, `printf '[%s]' "\${${name}-unset}"`]))

export const containerCases: Readonly<Record<string, Case>> = {
  plain: {
    file: () => ({ services: { plain: { ...idle, ...userLabels } } }),
    async observe(side) {
      const { Config, HostConfig } = await side.inspect('plain')
      return {
        ownLabels: [Config.Labels.mine, Config.Labels['com.docker.stack.namespace']],
        labels: Object.keys(Config.Labels).sort(),
        logging: HostConfig.LogConfig,
        ...(await side.probe('plain', {
          hostname: "hostname | sed 's/^[0-9a-f]\\{12\\}$/ID/'",
          variables: 'env | cut -d = -f 1 | sort',
          hosts: 'sed "s/.*$(hostname)/OWN/" /etc/hosts',
          interfaces: 'ls /sys/class/net; cat /sys/class/net/eth0/mtu',
          user: 'id; pwd; umask',
          rights: "grep -E 'Cap|Seccomp:|NoNew' /proc/1/status",
          mounts: "cut -d ' ' -f 2 /proc/mounts | grep -vE '^/(sys|proc)' | sort",
        })),
      }
    },
  },
  settings: {
    file: () => ({
      services: {
        settings: {
          image,
          entrypoint: ['sleep'],
          command: ['9999'],
          init: true,
          user: '999:50',
          working_dir: '/made/here',
          hostname: 'db.shop.test',
          read_only: true,
          tty: true,
          stdin_open: true,
          cap_drop: ['ALL'],
          cap_add: ['NET_BIND_SERVICE', 'cap_chown'],
          ulimits: { nofile: { soft: 1000, hard: 2000 }, nproc: 500 },
          sysctls: ['net.core.somaxconn=777'],
          extra_hosts: ['one:10.99.0.254'],
          dns: '10.99.0.254',
          dns_search: 'shop.test',
          logging: { driver: 'local', options: { 'max-size': '2m' } },
          deploy: {
            resources: { limits: { cpus: '0.5', memory: '64M', pids: 50 }, reservations: { cpus: '0.1', memory: '32M' } },
          },
        },
      },
    }),
    async observe(side) {
      const { HostConfig: host, Config } = await side.inspect('settings')
      return {
        command: [Config.Entrypoint, Config.Cmd, Config.OpenStdin],
        limits: [host.Memory, host.PidsLimit, (host.NanoCpus ?? 0) / 1e9 + (host.CpuQuota ?? 0) / 1e5],
        swap: host.MemorySwap,
        logging: host.LogConfig,
        dns: host.Dns?.includes('10.99.0.254'),
        ...(await side.probe('settings', {
          user: 'id; pwd',
          hostname: 'hostname; grep one /etc/hosts',
          resolver: "grep -v '^#' /etc/resolv.conf",
          init: 'cat /proc/1/comm; readlink /proc/1/fd/0',
          rights: 'grep Cap /proc/1/status; touch /tmp/x',
          ulimits: "grep -E 'files|proc' /proc/1/limits",
          sysctl: 'cat /proc/sys/net/core/somaxconn',
        })),
      }
    },
  },
  /** Settings that Swarm ignores and skein applies. */
  ignored: {
    file: () => ({
      services: {
        ignored: { ...idle, tmpfs: ['/tmp'], shm_size: '128m', security_opt: ['no-new-privileges:true'], network_mode: 'host' },
      },
    }),
    observe: (side) =>
      side.probe('ignored', {
        tmpfs: "grep -c ' /tmp ' /proc/mounts",
        shm_size: "df /dev/shm | awk 'END { print $2 }'",
        security_opt: 'grep NoNew /proc/1/status',
        network_mode: 'ip address | grep -c 10.99.0',
      }),
    named: Object.fromEntries(
      ['tmpfs', 'shm_size', 'security_opt', 'network_mode'].map((key) => [key, new RegExp(`ignored: Swarm ignores .${key}`)]),
    ),
  },
  variables: {
    files: { 'app.env': literals.join('\n'), '.env': 'DOT=file' },
    file: () => ({
      services: {
        variables: {
          ...idle,
          env_file: 'app.env',
          environment: { DOT: `\${DOT:-default}`, UNSET: null, EMPTY: '', ESCAPED: '$$x' },
        },
      },
    }),
    observe: (side) =>
      side.probe('variables', printVariables(...literals.map((line) => line.split('=')[0]!), 'DOT', 'UNSET', 'EMPTY', 'ESCAPED')),
    named: Object.fromEntries(['DOLLARS', 'QUOTED', 'HASH', 'SPACE'].map((name) => [name, new RegExp(`${name}.*format: raw`)])),
  },
  templates: {
    file: () => ({
      services: {
        templates: {
          ...idle,
          hostname: 'member-{{.Task.Slot}}',
          environment: {
            FACTS: '{{.Service.Name}} {{.Node.Hostname}} {{.Node.Platform.OS}} {{index .Service.Labels "mine"}}',
            NAME: '{{.Task.Name}}',
            ESCAPED: '{{"{{"}}.Name}}',
          },
          volumes: ['slot:/data'],
          deploy: userLabels,
        },
      },
      volumes: { slot: { name: '{{.Service.Name}}-{{.Task.Slot}}' } },
    }),
    async observe(side) {
      const { name, ...rest } = await side.probe('templates', {
        ...printVariables('FACTS', 'ESCAPED', 'HOSTNAME'),
        name: 'echo $NAME',
      })
      return { ...rest, url: URL.canParse(`http://${name}/`), volume: (await side.inspect('templates')).Mounts[0]?.Name }
    },
    named: { url: /templates: .*NAME may not work/, ESCAPED: /templates: Swarm expands escapes .* ESCAPED/ },
  },
  payloads: {
    files: { secret: 'x\r\n\0\n', script: '#!/bin/sh\necho ran\n' },
    file: () => ({
      services: {
        payloads: {
          ...idle,
          secrets: ['outer', { source: 'own', target: 'sub/key', uid: '999', gid: '50', mode: 0o400 }],
          configs: ['outer', { source: 'own', target: '/bin/go', uid: '999', gid: '50', mode: 0o555 }],
        },
      },
      secrets: { own: { file: './secret', ...userLabels }, outer: { external: true, name: 'outside' } },
      configs: { own: { file: './script', ...userLabels }, outer: { external: true, name: 'outside' } },
    }),
    observe: (side) =>
      side.probe('payloads', {
        modes: "find /run/secrets /outer /bin/go | sort | xargs stat -c '%n %u:%g %a'",
        content: 'md5sum /run/secrets/sub/key /run/secrets/outer /outer; go',
      }),
  },
  mounts: {
    files: { 'near/file': '', 'device/file': '' },
    file: () => ({
      services: {
        mounts: {
          ...idle,
          volumes: [
            'copied:/etc',
            'outer:/outer',
            'device:/device',
            './near:/near',
            '/anonymous',
            { type: 'volume', source: 'bare', target: '/tmp', volume: { nocopy: true } },
            { type: 'bind', source: '$DIR/device', target: '/bound', read_only: true, bind: { propagation: 'rprivate' } },
            { type: 'tmpfs', target: '/scratch', tmpfs: { size: 1_048_576 } },
          ],
          deploy: on(1),
        },
      },
      volumes: {
        copied: userLabels,
        bare: {},
        outer: { external: true, name: 'outside' },
        device: { driver: 'local', driver_opts: { type: 'none', o: 'bind', device: '$DIR/device' } },
      },
    }),
    observe: async (side) => ({
      ...(await side.probe('mounts', {
        files: 'ls /etc/passwd; stat -c %a /tmp /anonymous; touch /near/x /device/x /bound/y; ls /bound',
        tmpfs: 'grep /scratch /proc/mounts',
      })),
      relative: existsSync(`${side.dir}/near/x`),
      external: (await side.inspect('mounts')).Mounts.find(({ Destination }) => Destination === '/outer')?.Name,
      label: (await side.engines[0]!.docker.getVolume(`${side.stack}_copied`).inspect()).Labels.mine,
    }),
    named: { relative: /\.\/near.*cop/ },
  },
  store: {
    file: () => ({ services: { store: { ...idle, volumes: ['data:/data'], deploy: { replicas: 2 } } }, volumes: { data: {} } }),
    observe: async (side) => ({ hosts: new Set(await side.hosts('store', 2)).size }),
    named: { hosts: /store: all replicas share .*\{\{\.Task\.Slot\}\}/ },
  },
  monitor: {
    file: () => ({
      services: {
        monitor: {
          ...idle,
          volumes: ['/var/run/docker.sock:/var/run/docker.sock'],
          logging: { driver: 'json-file', options: { labels: 'com.docker.swarm.service.name' } },
          deploy: on(1),
        },
      },
    }),
    observe: async (side) => ({
      label: (await side.inspect('monitor')).Config.Labels['com.docker.swarm.service.name'],
      services: await side.succeeds(1, `docker service inspect ${side.stack}_monitor`),
    }),
    named: { label: /monitor: .*service\.name with skein\.service\.name/, services: /monitor: .*`skein docker-socket / },
  },
}
