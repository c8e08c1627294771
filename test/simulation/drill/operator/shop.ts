/**
 * Writes the checkout of `examples/shop` that the drill (a chaos test on three hosts) deploys. `Shop` holds the settings that the
 * drill's steps change.
 */

import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import { canaryHost } from '../images/shop.js'
import type { Host } from '../site/host.js'
import { projectDir } from '../site/software.js'
import type { Version } from '../steps.js'

export const shopDir = '/srv/shop'
const example = join(projectDir, 'examples', 'shop')

export interface App {
  readonly release: string
  readonly image: string
  /** How the release behaves, if the cluster builds it. */
  readonly build?: Version | undefined
  /** The content of the secret `receipt_key`. */
  readonly key: string
  readonly label: string
  /** The content of `./notes/note`, which only the deploying host has. */
  readonly note?: string
}

export interface Shop {
  readonly app: App
  readonly replicas: number
  readonly names: { readonly app: 'app' | 'api'; readonly web: 'web' | 'front' }
  /** nginx refuses its configuration, and exits. */
  readonly isWebBroken: boolean
  /** The value of a label on the database. Changing it forces an update of that service. */
  readonly dbSetting: number
  /** The app is deployed as a canary, behind `canaryHost`. */
  readonly isCanary?: boolean
}

/** The checkout is written again before each deploy, on the host that deploys. */
export function checkOut(shop: Shop, host: Host): void {
  const dir = host.pathOf(shopDir)
  cpSync(example, dir, { recursive: true, filter: (path) => !/^\/(data|secrets|node_modules)$/.test(path.slice(example.length)) })
  for (const name of ['secrets', 'notes']) mkdirSync(join(dir, name), { recursive: true })
  const nginx = readFileSync(join(example, 'nginx.conf'), 'utf8').replace('app:3000', `${shop.names.app}:3000`)
  const files = {
    'compose.yaml': composeFile(shop),
    'nginx.conf': shop.isWebBroken ? `${nginx}typo;\n` : nginx,
    'notes/note': shop.app.note ?? '',
    'secrets/db_password': 'drill',
    'secrets/receipt_key': shop.app.key,
  }
  for (const [name, content] of Object.entries(files)) writeFileSync(join(dir, name), content)
}

function composeFile({ app: { label, note }, replicas, names, dbSetting, isCanary }: Shop): string {
  const file = parse(readFileSync(join(example, 'compose.yaml'), 'utf8'))
  const { web, app, db, ...others } = file.services
  const labels = { 'shop.label': label }
  const canary = isCanary && { update_config: { 'x-skein-canary': { percent: 50, promote: '10m' } } }
  const services = {
    [names.web]: { ...web, depends_on: { [names.app]: web.depends_on.app } },
    [names.app]: {
      ...app,
      labels,
      ...(note && { volumes: ['./notes:/notes:ro'] }),
      ...(isCanary && { 'x-skein-routes': [{ host: canaryHost, port: 3000 }] }),
      deploy: { ...app.deploy, replicas, labels, ...canary },
    },
    db: { ...db, labels: { 'shop.setting': String(dbSetting) } },
    ...others,
  }
  return stringify({ ...file, services }, { aliasDuplicateObjects: false })
}
