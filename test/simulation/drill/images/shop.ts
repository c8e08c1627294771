/**
 * Builds releases of the example shop's app for the drill (the fault-injection test): the files that its Dockerfile adds to the
 * `node` image, and optional code that makes a release misbehave.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { projectDir } from '../site/software.js'
import { type Files, writeEntry } from './layer.js'
import { node } from './node.js'
import type { ImageSettings } from './registry.js'

export type Behaviour = 'good' | 'crashing' | 'never-healthy' | 'slow' | 'faulty'

/** The app has a route of its own while a faulty release is deployed. */
export const canaryHost = 'canary.test'

const example = join(projectDir, 'examples', 'shop')

/** Modules that run before the server. Process 1 ignores a SIGTERM for which it has no listener. */
const preludes: Record<Exclude<Behaviour, 'good'>, string> = {
  crashing: `await new Promise((resolve) => setTimeout(resolve, 1000))
console.error('this release crashes')
process.exit(1)
`,
  'never-healthy': `import { createServer } from 'node:http'
process.on('SIGTERM', () => process.exit(0))
createServer((_request, response) => response.writeHead(500).end('{"error":"this release is never healthy"}')).listen(3000)
await new Promise(() => {})
`,
  // Only requests for the canary's host fail. The drill's clients reach the app through nginx, and none of their requests may
  // fail.
  faulty: `import { Server } from 'node:http'
const { emit } = Server.prototype
let requests = 0
Server.prototype.emit = function (event, request, response, ...rest) {
  if (event !== 'request' || request.headers.host !== '${canaryHost}' || ++requests % 3 !== 0)
    return emit.call(this, event, request, response, ...rest)
  response.writeHead(500).end('{"error":"this release fails a third of its requests"}')
  return true
}
`,
  slow: `const exit = () => process.exit(0)
process.on('SIGTERM', exit)
await new Promise((resolve) => setTimeout(resolve, 8000))
process.off('SIGTERM', exit)
`,
}

/** The public images that the example names, each as `name:tag`. */
export function publicNames(): Record<'postgres' | 'redis' | 'nginx' | 'node', string> {
  const { db, cache, web } = parse(readFileSync(join(example, 'compose.yaml'), 'utf8')).services
  const from = readFileSync(join(example, 'Dockerfile'), 'utf8').match(/^FROM (\S+)/m)![1]!
  return { postgres: db.image, redis: cache.image, nginx: web.image, node: from }
}

/** The files that all releases share. The packages come from test-deps/. */
export function appFiles(): Files {
  const sources = readdirSync(example).filter((name) => name.endsWith('.mjs') || name === 'package.json')
  const modules = join(projectDir, 'test-deps', 'node_modules')
  const packages = new Set(dependenciesOf(example))
  for (const name of packages) for (const next of dependenciesOf(join(modules, name))) packages.add(next)
  return Object.fromEntries([
    ...sources.map((name) => [`/app/${name}`, { copy: join(example, name) }]),
    ...[...packages].map((name) => [`/app/node_modules/${name}`, { copy: join(modules, name) }]),
  ])
}

/** The last layer of a release, and its settings. Only the default command runs the prelude, so jobs are not affected. */
export function releaseOf(name: string, behaviour: Behaviour): { files: Files; settings: ImageSettings } {
  const files = { '/app/VERSION': { text: `${name}\n` } }
  const settings = {
    ...node.settings,
    Env: [...node.settings.Env, 'NODE_ENV=production'],
    Cmd: ['node', 'server.mjs'],
    User: 'node',
    WorkingDir: '/app',
    ExposedPorts: { '3000/tcp': {} },
  }
  if (behaviour === 'good') return { files, settings }
  return {
    files: { ...files, '/app/prelude.mjs': { text: preludes[behaviour] } },
    settings: { ...settings, Cmd: ['node', '--import', './prelude.mjs', 'server.mjs'] },
  }
}

/** Makes a checkout build this release. The stand-in of `node` has no npm, so the Dockerfile copies the packages instead. */
export async function writeSources(name: string, behaviour: Behaviour, dir: string): Promise<void> {
  const { files, settings } = releaseOf(name, behaviour)
  const steps = readFileSync(join(example, 'Dockerfile'), 'utf8').replace(/^RUN npm .*/m, 'COPY packages node_modules')
  const Dockerfile = { text: steps.replace(/^CMD .*/m, `CMD ${JSON.stringify(settings.Cmd)}`) }
  const hasPackages = existsSync(join(dir, 'packages'))
  for (const [path, entry] of Object.entries({ ...(hasPackages ? {} : appFiles()), ...files, '/app/Dockerfile': Dockerfile }))
    await writeEntry(join(dir, path.replace('/app/', '').replace(/^node_modules/, 'packages')), entry)
}

/** Leaves out the packages in the directory's own node_modules, which are copied with it. */
function dependenciesOf(dir: string): string[] {
  const { dependencies = {} } = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'))
  return Object.keys(dependencies).filter((name) => dir === example || !existsSync(join(dir, 'node_modules', name)))
}
