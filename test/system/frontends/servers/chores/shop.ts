/**
 * One server that `skein server add` has set up, with ufw and a shop in each mode. A shop is a web app and three databases, whose
 * images are pulled, built and loaded by hand. A database is busybox's httpd with a script that appends rows to files.
 */
import { chmodSync, copyFileSync, mkdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Problem } from '../../../../../lib/index.js'
import { unpack } from '../../../../support/earlier-releases.js'
import { bootServers, type Outcome, outcomeOf, type Servers } from '../../../../support/servers.js'

/** Each shop's stack has the name of its mode. */
export const modes = ['compose', 'swarm'] as const
export type Mode = (typeof modes)[number]

export const databases = ['pulled', 'built', 'loaded'] as const

/** Where a database stores each row: in a named volume, in its image's VOLUME, and outside volumes. */
export const places = ['named', 'unnamed', 'layer'] as const

const ports = { compose: 8081, swarm: 8082 }
const registry = '127.0.0.1:5000'

export const enableFirewall = `for port in 22 ${ports.compose} ${ports.swarm}; do ufw allow $port/tcp; done; ufw --force enable`

/** Both answer `/cgi-bin/NAME?ROW`. The shop returns a line for each database and place: their names, and then all rows. */
const scripts = {
  rows: `[ "$(cat /run/secrets/password)" = swordfish ] || exit 1
    echo; for place in ${places.join(' ')}; do mkdir -p /$place; echo $QUERY_STRING >>/$place/rows; echo $place $(cat /$place/rows); done`,
  shop: `echo; for db in ${databases.join(' ')}; do timeout 2 wget -qO- "http://$db/cgi-bin/rows?$QUERY_STRING" | sed "s/^/$db /" & done; wait`,
}

const dockerfile = (name: string) => `FROM scratch\nCOPY busybox /\nCOPY cgi-bin /www/cgi-bin\nLABEL name=${name}\n`

/** Only some services have `restart` or a health check, as in most people's files. No image is shared, so none protects another. */
function stackFile(mode: Mode): string {
  const serve = (onStop: string) => ['/busybox', 'sh', '-c', `trap "${onStop}" TERM; /busybox httpd -f -h /www & wait`]
  const common = { command: serve('exit 0'), deploy: { update_config: { monitor: '1s' } } }
  const healthcheck = { test: ['CMD', '/busybox', 'true'], interval: '3s' }
  const database = (name: string) => ({ ...common, volumes: [`${name}:/named`], secrets: ['password'] })
  return JSON.stringify({
    name: mode,
    services: {
      // Like a real app, it keeps its port for a moment after the stop signal.
      web: {
        ...common,
        command: serve('/busybox sleep 2; exit 0'),
        image: `${registry}/${mode}-web:1`,
        ports: [`${ports[mode]}:80`],
      },
      pulled: { ...database('pulled'), image: `${registry}/${mode}-pulled:1`, restart: 'always', healthcheck },
      built: { ...database('built'), build: './built', restart: 'unless-stopped' },
      loaded: { ...database('loaded'), image: `${mode}-loaded:1` },
    },
    volumes: Object.fromEntries(databases.map((name) => [name, {}])),
    secrets: { password: { file: './password' } },
  })
}

export class ShopServer {
  readonly servers: Servers

  private constructor(servers: Servers) {
    this.servers = servers
  }

  /** @param archive The npm archive of the skein to test. Default: this build. */
  static async start(archive: string | undefined): Promise<ShopServer> {
    const server = new ShopServer(await bootServers(1))
    try {
      await server.#setUp(archive)
    } catch (error) {
      await server.servers.stop()
      throw error
    }
    return server
  }

  /** Runs a script as root, and rejects if a command fails. */
  run(script: string, input?: string): Promise<string> {
    return this.servers.on(1, `set -e; export DEBIAN_FRONTEND=noninteractive; ${script}`, input)
  }

  /** Runs a command line on the laptop, in a shop's folder. */
  type(line: string, mode: Mode): Promise<Outcome> {
    return outcomeOf(this.servers.start(['sh', '-c', `cd ${mode} && ${line}`]))
  }

  deploy(mode: Mode): Promise<Outcome> {
    return this.type(`skein ${mode === 'compose' ? 'compose up -d' : 'deploy'} --yes --timeout 60s`, mode)
  }

  /** Visits the shop from the laptop, and stores the row if there is one. Returns the rows by `DATABASE PLACE`, if all answer. */
  async visit(mode: Mode, row = ''): Promise<ReadonlyMap<string, readonly string[]> | undefined> {
    const { stdout } = await this.type(`curl -fsm 4 'http://10.77.0.1:${ports[mode]}/cgi-bin/shop?${row}'`, mode)
    const lines = stdout.split('\n').flatMap((line) => (line === '' ? [] : [line.split(' ')]))
    const rows = new Map(lines.map(([database, place, ...rows]) => [`${database} ${place}`, rows]))
    return rows.size === databases.length * places.length ? rows : undefined
  }

  async problems(): Promise<readonly Problem[]> {
    const { stdout } = await this.servers.skein(['status', '--format', 'json', '--timeout', '5s'])
    return stdout === '' ? [] : (JSON.parse(stdout).problems ?? [])
  }

  /** Each running container of the shops, as its service's name, its id and the time of its start. */
  async runs(): Promise<readonly string[]> {
    const format = '{{index .Config.Labels "skein.service.name"}} {{.Id}} {{.State.StartedAt}}'
    const lines = await this.run(`docker ps -q | xargs -r docker inspect -f '${format}' || true`) // a helper container may just have ended
    return lines.split('\n').filter((line) => modes.some((mode) => line.startsWith(`${mode}_`)))
  }

  async #setUp(archive: string | undefined): Promise<void> {
    const { servers } = this
    if (archive !== undefined) {
      const installed = join(servers.home, 'skein')
      const modules = realpathSync(join(installed, 'node_modules'))
      rmSync(installed, { recursive: true })
      unpack(archive, installed)
      symlinkSync(modules, join(installed, 'node_modules'))
    }
    for (const mode of modes) this.#writeProject(mode)
    await servers.copy(1, '/usr/bin/docker-registry', '/usr/local/bin/')
    await this.type(`scp -qr -F ${servers.sshConfig} built root@h1:image`, 'swarm')
    await this.run(`${enableFirewall}; ${startRegistry}; ${modes.map(makeImages).join('; ')}; docker image prune --force`)
    const steps = [
      () => servers.skein(['server', 'add', 'admin@h1', '--yes', '--ssh-config', servers.sshConfig]),
      ...modes.map((mode) => () => this.deploy(mode)),
    ]
    for (const step of steps) {
      const { code, stdout, stderr } = await step()
      if (code !== 0) throw new Error(`the set-up has failed:\n${stdout}${stderr}`)
    }
  }

  #writeProject(mode: Mode): void {
    const dir = join(this.servers.home, mode)
    mkdirSync(join(dir, 'built/cgi-bin'), { recursive: true })
    writeFileSync(join(dir, 'compose.yaml'), stackFile(mode))
    writeFileSync(join(dir, 'password'), 'swordfish')
    writeFileSync(join(dir, 'built/Dockerfile'), `${dockerfile(`${mode}-built`)}VOLUME /unnamed\n`)
    copyFileSync('/bin/busybox', join(dir, 'built/busybox'))
    for (const [name, script] of Object.entries(scripts)) {
      writeFileSync(join(dir, 'built/cgi-bin', name), `#!/busybox sh\n${script}\n`)
      chmodSync(join(dir, 'built/cgi-bin', name), 0o755)
    }
  }
}

const startRegistry = `echo '{ version: 0.1, storage: { filesystem: { rootdirectory: /srv/registry } }, http: { addr: "${registry}" } }' >/etc/registry.yml
  printf '[Service]\\nExecStart=/usr/local/bin/docker-registry serve /etc/registry.yml\\n[Install]\\nWantedBy=multi-user.target\\n' >/etc/systemd/system/registry.service
  systemctl enable --now registry; curl -fs --retry 20 --retry-connrefused --retry-delay 1 ${registry}/v2/`

/** Leaves two images only in the registry, and one only in the engine. */
function makeImages(mode: Mode): string {
  const build = (name: string, tag: string) =>
    `printf '${dockerfile(tag)}${name === 'web' ? '' : 'VOLUME /unnamed'}' >image/Dockerfile; docker build -qt ${tag} image`
  const pushed = ['web', 'pulled'].map((name) => {
    const tag = `${registry}/${mode}-${name}:1`
    return `${build(name, tag)}; docker push -q ${tag}; docker rmi ${tag}`
  })
  const tag = `${mode}-loaded:1`
  return `${pushed.join('; ')}; ${build('loaded', tag)}; docker save -o image.tar ${tag}; docker rmi ${tag}; docker load -i image.tar`
}
