/**
 * A program that serves what the shop's tutorial needs from the internet: Docker Hub, a name server and an ACME authority.
 * It runs on the servers' network, keeps its files in its working directory, and ends with its stdin.
 */
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { publishImages } from '../../../simulation/drill/images/index.js'
import { packLayer, script } from '../../../simulation/drill/images/layer.js'
import { node } from '../../../simulation/drill/images/node.js'
import { Registry } from '../../../simulation/drill/images/registry.js'
import { appFiles, publicNames } from '../../../simulation/drill/images/shop.js'
import { serveNoNames } from '../../../simulation/drill/site/name-server.js'
import { eventually } from '../../../support/engine.js'
import { startPebble } from '../../../support/pebble.js'
import { laptopAddress } from '../../../support/servers.js'

const registryAddress = `${laptopAddress}:5000`

// It leads a process group of its own, which includes the registry and pebble.
process.stdin.resume().on('end', () => process.kill(0, 'SIGKILL'))
serveNoNames(laptopAddress)
await Promise.all([startRegistry(), startAuthority()])
console.log('ready')

/** The registry stands in for Docker Hub. */
async function startRegistry(): Promise<void> {
  const storage = { filesystem: { rootdirectory: resolve('registry') } }
  writeFileSync(resolve('registry.yml'), JSON.stringify({ version: '0.1', storage, http: { addr: registryAddress } }))
  spawn('docker-registry', ['serve', resolve('registry.yml')], { stdio: 'ignore' })
  await eventually('the registry answers', () => fetch(`http://${registryAddress}/v2/`).catch(() => undefined))
  await publishImages(registryAddress, resolve('images'))
  await addNpmToNode()
}

/**
 * The stand-in Node image from test/simulation/drill has no npm, but the shop's Dockerfile runs `npm install`. This adds a fake npm that
 * copies the shop's packages.
 */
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
  const added = await registry.upload(repository, await packLayer(files, resolve('images')))
  await registry.putImage(repository, tag, [...layers.map((layer) => ({ ...layer, repository })), added], node.settings)
}

async function startAuthority(): Promise<void> {
  // Pebble, the ACME test server, listens on port 14000. It validates the shop's domain on port 80 of server h2.
  const { root: issuer, certificate } = await startPebble(
    resolve(),
    14_000,
    80,
    { 'shop.example.com': '10.77.0.2' },
    laptopAddress,
  )
  writeFileSync('acme.pem', certificate)
  writeFileSync('root.pem', issuer)
}
