/** Seeded projects with overrides, `extends`, `include` and env files. Few names are used, so that they collide often. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are the variables of Compose files
import { pick, type Random, seededRandom, shuffle } from '../../../../../../lib/base/random.js'
import type { Project } from './support.js'

const names = ['A', 'B', 'C', 'D']
const envFiles = ['a.env', 'b.env', 'c.env']

export function projectOf(seed: number): Project {
  return new ProjectGenerator(seededRandom(seed)).project()
}

class ProjectGenerator {
  readonly #random: Random
  #values = 0

  constructor(random: Random) {
    this.#random = random
  }

  project(): Project {
    const main = this.#oneOf('compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml')
    const override = `${this.#oneOf('compose', 'docker-compose')}.override.${this.#oneOf('yml', 'yaml')}`
    const listed = [main, ...this.#subsetOf([override, 'ops/prod.yaml'], 0.7)]
    // How the Compose files are chosen: by their default names, by `-f`, or by COMPOSE_FILE in the shell or in `.env`.
    const source = this.#oneOf('found', 'found', 'flag', 'shell', 'dotenv')
    const includes = this.#withChance(0.3)
    const settings = [
      ...(source === 'dotenv' ? [`COMPOSE_FILE=${listed.join(':')}`] : []),
      ...this.#subsetOf(['COMPOSE_PROJECT_NAME=live', 'COMPOSE_PROFILES=extra'], 0.2),
    ]
    const files: Record<string, string> = {
      [main]: this.#mainFile(includes),
      [override]: this.#laterFile(includes),
      'ops/prod.yaml': this.#laterFile(includes),
      'lib/base.yaml': `services:\n${this.#service('root', ['image: base:1'])}${this.#service('base', ['extends: root'], true)}`,
      'part/compose.yaml': `services:\n${this.#service('db', ['image: db:1'])}`,
      '.env': `${this.#envText()}${settings.join('\n')}\n`,
      key: 'k',
      'other-key': 'o',
    }
    for (const file of ['one.env', 'two.env', 'part/.env', 'src/.env']) files[file] = this.#envText()
    for (const dir of ['', 'lib/', 'part/']) for (const file of envFiles) files[dir + file] = this.#envText()
    for (const dir of ['', 'lib/', 'part/']) files[`${dir}raw.env`] = `${this.#oneOf(...names)}="${this.#text()}" # kept\n`
    const cwd = source === 'found' && this.#withChance(0.2) ? 'src' : '.'
    const top = cwd === 'src' ? '../' : ''
    const flags = [
      ...(source === 'flag' ? listed.map((file) => `-f ${file}`) : []),
      ...this.#subsetOf(
        ['-p staging', '--profile extra', `--env-file ${top}.env`, `--env-file ${top}one.env`, `--env-file ${top}two.env`],
        0.15,
      ),
    ]
    const env = Object.fromEntries([
      ...this.#subsetOf(names, 0.15).map((name) => [name, this.#oneOf('', this.#value())]),
      ...(source === 'shell' ? [['COMPOSE_FILE', listed.join(':')]] : []),
      ...this.#subsetOf(
        [
          ['COMPOSE_DISABLE_ENV_FILE', 'true'],
          ['COMPOSE_ENV_FILES', `${top}one.env,${top}two.env`],
          ['COMPOSE_PROJECT_NAME', 'exported'],
        ],
        0.07,
      ),
    ])
    return { files, env, cwd, flags: flags.join(' ') }
  }

  #mainFile(includes: boolean): string {
    const inherited = 'extends: {file: lib/base.yaml, service: base}'
    return [
      ...this.#subsetOf([`name: ${this.#oneOf('Store', 'store', 'x${A:-y}')}\n`], 0.3),
      ...(includes ? ['include: [part/compose.yaml]\n'] : []),
      'services:\n',
      this.#service('web', [this.#oneOf('image: web:1', inherited)], true),
      this.#service(
        'worker',
        [this.#oneOf('image: worker:1', 'extends: web', 'extends: db', inherited), ...this.#subsetOf(['profiles: [extra]'], 0.3)],
        true,
      ),
      includes && this.#withChance(0.5) ? '' : this.#service('db', ['image: db:2'], includes),
      `volumes: {data: ${this.#volume()}, logs: ${this.#volume()}}\n`,
      'networks: {front: {labels: {a: b}}, back: }\n',
      'secrets: {key: {file: ./key}, other: {file: ./other-key, name: named}}\n',
    ].join('')
  }

  #laterFile(includes: boolean): string {
    const service = (name: string): string => {
      const own = this.#subsetOf([`image: ${name}:${this.#value()}`, 'extends: {file: lib/base.yaml, service: root}'], 0.15)
      return !includes && this.#withChance(0.05) ? `  ${name}:\n` : this.#service(name, own, true)
    }
    return [
      ...this.#subsetOf(['name: later\n'], 0.1),
      'services:\n',
      ...['web', ...this.#subsetOf(['worker', 'db'], 0.5)].map(service),
      ...this.#subsetOf(
        [
          `volumes: {data: ${this.#oneOf('', '!override {}', this.#volume())}}\n`,
          `networks: {front: {labels: [c=d]}, back: {name: ${this.#value()}}}\n`,
          'secrets: {other: {file: ./key}}\n',
        ],
        0.3,
      ),
    ].join('')
  }

  #volume(): string {
    return this.#oneOf(
      '',
      '{}',
      `{name: ${this.#value()}}`,
      '{name: "${COMPOSE_PROJECT_NAME:-app}-data"}',
      `{labels: {tier: ${this.#value()}}}`,
    )
  }

  /** A service with the lines `own` and random further keys. `hasTags` allows the YAML tags `!reset` and `!override`. */
  #service(name: string, own: readonly string[], hasTags = false): string {
    const list = (items: readonly string[]) => `[${shuffle(this.#random, this.#subsetOf(items, 0.5)).join(', ')}]`
    const keys: Readonly<Record<string, string>> = {
      command: this.#oneOf(`run ${this.#value()}`, `[run, "${this.#text()}"]`, '[]', 'null'),
      entrypoint: this.#oneOf('[init]', '[]', '""'),
      labels: this.#pairs(hasTags),
      volumes: list([
        `${this.#oneOf('data', 'logs', './data', '"/srv/${COMPOSE_PROJECT_NAME}"')}`.replace(/"?$/, (quote) => `:/data${quote}`),
        this.#oneOf('./conf:/conf:ro', '{type: bind, source: ./etc, target: /conf}', '/conf'),
      ]),
      ports: list([`"${this.#oneOf('', '0.0.0.0:')}8080:80"`, '"127.0.0.1:8081:81"', '"53:53/udp"', '3000']),
      devices: list([`/dev/${this.#value()}:/dev/radio`, '/dev/fuse']),
      secrets: list([
        this.#oneOf('key', '{source: other, target: /run/secrets/key}'),
        `{source: ${this.#oneOf('key', 'other')}, target: /etc/second}`,
      ]),
      dns: this.#oneOf('192.0.2.1', list(['192.0.2.1', '192.0.2.2', '192.0.2.3'])),
      cap_add: list(['CHOWN', 'KILL', 'NET_ADMIN']),
      tmpfs: this.#oneOf('/run', '[/tmp, /run]'),
      networks: this.#oneOf('[front]', '[back, front]', `{front: {aliases: [${this.#value()}]}}`, '{back: }'),
      build: this.#oneOf(
        './app',
        `{target: ${this.#value()}}`,
        `{context: ./src, args: ${this.#pairs(hasTags)}}`,
        `{args: ${this.#pairs(hasTags)}}`,
      ),
      healthcheck: this.#oneOf(`{test: ${this.#value()}}`, '{test: [CMD, check], retries: 2}', '{test: probe, interval: 5s}'),
      logging: this.#oneOf('{driver: local}', '{driver: json-file, options: {max-size: 1m}}', '{options: {tag: app}}'),
      sysctls: this.#oneOf('[net.core.somaxconn=10]', '{net.core.somaxconn: 20}', '{net.ipv4.ip_forward: 1}'),
      ulimits: this.#oneOf('{nofile: 1000}', '{nofile: {soft: 10, hard: 20}}', '{nproc: 50}'),
      hostname: `"h${this.#oneOf('1', '-${COMPOSE_PROJECT_NAME}')}"`,
      extra_hosts: this.#oneOf('["api=192.0.2.1"]', '{api: 192.0.2.2}', '{mail: 192.0.2.3}'),
      ...(name === 'web' && { depends_on: this.#oneOf('[db]', '{db: {condition: service_healthy}}') }),
    }
    const envFile = this.#oneOf(
      this.#oneOf(...envFiles),
      list(envFiles),
      '[{path: none.env, required: false}, b.env]',
      '[{path: raw.env, format: raw}]',
    )
    const chosen = [
      ...this.#subsetOf(Object.entries(keys), 0.17),
      ...this.#subsetOf(
        [
          ['environment', this.#pairs(hasTags)],
          ['env_file', envFile],
        ],
        0.6,
      ),
    ]
    const lines = chosen.map(([key, value]) => {
      // Inside `!override`, Compose takes `!reset null` for a text.
      const tag = hasTags && !value?.includes('!reset') && this.#withChance(0.15) ? this.#oneOf('!reset', '!override') : undefined
      return tag === '!reset' || (tag && value === 'null') ? `${key}: !reset null` : `${key}: ${tag ?? ''} ${value}`
    })
    return `  ${name}:\n${[...own, 'init: true', ...lines].map((line) => `    ${line}\n`).join('')}`
  }

  #pairs(hasTags: boolean): string {
    const keys = this.#subsetOf(names, 0.5)
    if (this.#withChance(0.5))
      return `[${keys.map((key) => (this.#withChance(0.25) ? key : `"${key}=${this.#text()}"`)).join(', ')}]`
    const value = (): string => {
      if (hasTags && this.#withChance(0.1)) return '!reset null'
      return this.#oneOf('', '7', `"${this.#text()}"`, `"${this.#text()}"`)
    }
    const unquoted = this.#subsetOf([`RAW: ${this.#oneOf('022', '1.10', 'True')}`], 0.03)
    return `{${[...keys.map((key) => `${key}: ${value()}`), ...unquoted].join(', ')}}`
  }

  #envText(): string {
    const line = (name: string): string => {
      const text = this.#text()
      if (this.#withChance(0.01)) return 'NOTE= # note'
      return this.#oneOf(`${name}=${text}`, `export ${name}="${text}" # note`, `${name}='${text}'`, `${name}=${text} x`, name)
    }
    return shuffle(this.#random, this.#subsetOf(names, 0.6))
      .map((name) => `${line(name)}\n`)
      .join('')
  }

  #text(): string {
    const [name, value] = [this.#oneOf(...names), this.#value()]
    return this.#oneOf(
      value,
      value,
      '',
      `\${${name}}/${value}`,
      `\${${name}:-${value}}`,
      `\${${name}-${value}}`,
      `\${${name}:+${value}}`,
      `$$${value}`,
      '${COMPOSE_PROJECT_NAME:-none}',
    )
  }

  /** Each value is new, so it shows where it came from. */
  #value(): string {
    this.#values += 1
    return `v${this.#values}`
  }

  #oneOf<Item>(...items: readonly Item[]): Item {
    return pick(this.#random, items) as Item
  }

  #subsetOf<Item>(items: readonly Item[], chance: number): Item[] {
    return items.filter(() => this.#withChance(chance))
  }

  #withChance(chance: number): boolean {
    return this.#random() < chance
  }
}
