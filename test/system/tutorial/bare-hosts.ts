/** What the shop's tutorial asks its reader to bring: three hosts with Node and Docker, a registry and a domain. Needs a lab. */
import { execFileSync, spawn } from 'node:child_process'
import { mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../documents.js'
import { publishImages } from '../../drill/images/index.js'
import { packLayer, run, script } from '../../drill/images/layer.js'
import { node } from '../../drill/images/node.js'
import { Registry } from '../../drill/images/registry.js'
import { appFiles, publicNames } from '../../drill/images/shop.js'
import { Boot } from '../../drill/site/boot.js'
import { Disk } from '../../drill/site/disk.js'
import { Engine } from '../../drill/site/engine.js'
import { serveNoNames } from '../../drill/site/name-server.js'
import { eventually, frugalGo } from '../../support/engine.js'
import { labAddress } from '../../support/lab.js'
import { startPebble } from '../../support/pebble.js'
import { Terminal } from '../../tutorials/terminal.js'

export const registryAddress = `${labAddress}:5000`
export const acmeDirectory = `https://${labAddress}:14000/dir`
const domain = 'shop.example.com'
const software = '/run/lab/software'

/** The tutorial's changes to /etc and /usr/local stay in the host's memory. Its domain leads to h2. */
const prepare = `set -e
for dir in /etc /usr/local; do
  mkdir -p /run/changes$dir /run/work$dir
  mount -t overlay -o lowerdir=$dir,upperdir=/run/changes$dir,workdir=/run/work$dir changes $dir
done
mount -t tmpfs log /var/log
rm -rf /etc/resolv.conf /etc/docker /usr/local/lib/node_modules /usr/local/bin/skein /etc/systemd/system/skein*
cp /run/resolv.conf /etc/resolv.conf
printf '127.0.0.1 localhost\\n10.99.0.2 ${domain}\\n' > /etc/hosts
cp /run/software/skein-*.tgz /run/tmp`

export interface BareHost {
  readonly terminal: Terminal
  readonly engine: Engine
  peerLog(): string
}

/** Everything ends with the lab. */
export async function openHosts(lab: string): Promise<Record<string, BareHost>> {
  serveNoNames()
  layOutSoftware()
  const packing = run('npm', ['pack', '--ignore-scripts', '--offline', '--pack-destination', software], { cwd: root })
  const hosts = packing.then(() => Promise.all([1, 2, 3].map((number) => switchOn(lab, number))))
  const [named] = await Promise.all([hosts, startRegistry(), startAuthority()])
  return Object.fromEntries(named)
}

function layOutSoftware(): void {
  for (const part of ['bin', 'node_modules']) mkdirSync(join(software, part), { recursive: true })
  writeFileSync(join(software, 'bin', 'node'), '')
  execFileSync('mount', ['--bind', process.execPath, join(software, 'bin', 'node')])
  execFileSync('mount', ['--bind', '-o', 'ro', realpathSync(join(root, 'node_modules')), join(software, 'node_modules')])
  for (const name of ['npm', 'systemctl'])
    writeFileSync(join(software, 'bin', name), readFileSync(join(root, 'test/system/tutorial', `${name}.sh`)), { mode: 0o755 })
}

async function switchOn(lab: string, number: number): Promise<[string, BareHost]> {
  const name = `h${number}`
  const boot = await Boot.begin({ name, number, disk: new Disk(`/run/lab/${name}`).dir, software })
  boot.plugIn()
  const { code, stderr } = await boot.run(['sh', '-c', prepare])
  if (code !== 0) throw new Error(`${name} could not be prepared: ${stderr}`)
  const flags = `--registry-mirror=http://${registryAddress} --insecure-registry=10.99.0.0/24`
  const cgroups = `--exec-opt=native.cgroupdriver=cgroupfs --cgroup-parent=/${lab}`
  boot.spawn(['sh', '-c', `exec dockerd ${flags} ${cgroups} >/var/log/engine.log 2>&1`], { env: frugalGo })
  const engine = new Engine(() => boot.pathOf('/run/docker.sock'))
  await eventually(`the engine of ${name} starts`, () => engine.answers())
  const terminal = new Terminal(boot.spawn(['bash'], { cwd: '/run/tmp', env: { CURL_CA_BUNDLE: '/run/software/root.pem' } }))
  return [name, { terminal, engine, peerLog: () => readFileSync(boot.pathOf('/var/log/peer.log'), 'utf8') }]
}

/** The registry also stands in for Docker Hub. */
async function startRegistry(): Promise<void> {
  const storage = { filesystem: { rootdirectory: '/run/lab/registry' } }
  writeFileSync('/run/lab/registry.yml', JSON.stringify({ version: '0.1', storage, http: { addr: registryAddress } }))
  spawn('docker-registry', ['serve', '/run/lab/registry.yml'], { stdio: 'ignore' })
  await eventually('the registry answers', () => fetch(`http://${registryAddress}/v2/`).catch(() => undefined))
  await publishImages(registryAddress, '/run/lab/images')
  await addNpmToNode()
}

/** The drill's image of Node has no npm, and the shop's Dockerfile runs `npm install`. This npm copies the shop's packages. */
async function addNpmToNode(): Promise<void> {
  const [name, tag = ''] = publicNames().node.split(':')
  const repository = `library/${name}`
  const headers = { accept: 'application/vnd.oci.image.manifest.v1+json' }
  const response = await fetch(`http://${registryAddress}/v2/${repository}/manifests/${tag}`, { headers })
  const { layers } = (await response.json()) as { layers: { digest: string; size: number }[] }
  const packages = Object.entries(appFiles()).filter(([path]) => path.startsWith('/app/node_modules/'))
  const files = {
    ...Object.fromEntries(packages.map(([path, entry]) => [`/opt${path}`, entry])),
    '/usr/local/bin/npm': script('cp -r /opt/app/node_modules .\n'),
  }
  const registry = new Registry(registryAddress)
  const added = await registry.upload(repository, await packLayer(files, '/run/lab/images'))
  await registry.putImage(repository, tag, [...layers.map((layer) => ({ ...layer, repository })), added], node.settings)
}

async function startAuthority(): Promise<void> {
  const { root: issuer, certificate } = await startPebble('/run/lab', 14_000, 80, { [domain]: '10.99.0.2' }, labAddress)
  writeFileSync(join(software, 'acme.pem'), certificate)
  writeFileSync(join(software, 'root.pem'), issuer)
}
