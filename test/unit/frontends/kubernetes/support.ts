/** Runs `skein stack export --kubernetes` inside the test's process, and provides sample stacks and strings for it. */
import { parseAllDocuments } from 'yaml'
import { type FakeDeps, fakeDeps, run } from '../../../support/cli/fake-deps.js'
import type { Json } from '../../../support/kube.js'

export interface Exported {
  readonly code: number
  readonly yaml: string
  /** What was printed to stderr: notes, errors and the commands that the user must run. */
  readonly output: string
  readonly objects: readonly Json[]
  /** Each object as `Kind/name`. */
  readonly ids: readonly string[]
  get(id: string): Json
}

export async function exportIn(cwdOrDeps: string | FakeDeps, ...args: string[]): Promise<Exported> {
  const deps = typeof cwdOrDeps === 'string' ? fakeDeps({ cwd: cwdOrDeps, env: { HOME: '/home/me' } }) : cwdOrDeps
  const code = await run(deps, 'stack export --kubernetes', ...args)
  const objects: Json[] = parseAllDocuments(deps.out(), { version: '1.1' }).map((document) => document.toJS())
  const ids = objects.map(({ kind, metadata }) => `${kind}/${metadata?.name}`)
  return { code, yaml: deps.out(), output: deps.err(), objects, ids, get: (id) => objects[ids.indexOf(id)] }
}

/** Texts that YAML 1.1, Go or Kubernetes might read as something else. */
export const awkward = [
  'yes',
  'on',
  '0755',
  '0o17',
  '1e3',
  '1_000',
  '12:30',
  '2026-01-02',
  '~',
  '',
  ' a',
  'a\n b \n',
  'a\tb',
  '\u001b[2J',
  '\u2028',
  '=',
  '#',
  '$$',
  '$(HOME)',
  '$$(HOME)',
  '$HOME',
]

/** A stack with every kind of object, and with settings at the edges of what Kubernetes takes. */
export const wideStack = {
  'nginx.conf': 'proxy_pass http://api:3000;\n',
  site: { 'index.html': 'hello', 'a b.txt': 'b', css: { 'main.css': 'p {}' } },
  'key.pem': '-----BEGIN PRIVATE KEY-----\nhush\n',
  'logo.bin': Buffer.from([0, 255, 1]),
  'compose.yaml': `name: wide
services:
  web:
    image: nginx:1
    container_name: front
    ports: ["80:80", "53:53/udp", "127.0.0.1:9000:9000", "7000", { target: 81, published: 81, mode: host }]
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro", "./site:/srv:ro", "./key.pem:/key.pem:ro", "./uploads/public:/public:ro"]
    configs: [logo]
    ulimits: { nofile: 1024 }
    x-skein-routes:
      - { host: example.com, tls: acme }
      - { host: "*.example.org", path: /api, strip_path: true, h2c: true, tls: { secret: cert } }
      - { host: inside.example.com }
      - { host: inside.example.com, path: /admin, allow: [10.0.0.0/8] }
      - { host: 192.0.2.1 }
  api:
    build: { context: ., args: { VERSION: "1", NPM_TOKEN: hush } }
    user: "1000:1000"
    init: true
    read_only: true
    cap_drop: [all]
    security_opt: [no-new-privileges]
    sysctls: { net.core.somaxconn: 1024, net.ipv4.tcp_syncookies: 1 }
    extra_hosts: ["host.docker.internal:host-gateway", "old:192.0.2.7"]
    dns_search: [example.com]
    dns_opt: ["timeout:2"]
    shm_size: 64m
    tmpfs: [/tmp]
    secrets: [token, inline, { source: token, target: /etc/token, uid: "1000", mode: 0400 }]
    healthcheck: { x-skein-http: { path: /healthz, port: 3000 }, interval: 1500ms }
    x-skein-pre-deploy: [node, migrate.js]
    x-skein-autoscale: { min: 2, max: 9, cpu: 70 }
    deploy:
      x-skein-min-running: 1
      resources: { reservations: { cpus: "0.25" }, limits: { memory: 256M } }
      update_config: { order: start-first, parallelism: 2, monitor: 15m }
      placement:
        constraints: [node.role == manager, node.labels.Zone == EU]
        preferences: [{ spread: node.labels.rack }]
  my_db:
    image: postgres:17
    expose: [5432]
    environment: { ID: "db-{{.Task.Slot}}", POSTGRES_PASSWORD: open }
    volumes: ["data:/var/lib/postgresql/data", "nfs:/backup"]
  my-db:
    image: postgres:17
    volumes: ["./uploads:/uploads"]
  agent:
    image: busybox:1
    network_mode: host
    pid: host
    volumes: ["/:/host:ro,rslave", "state:/state"]
    deploy: { mode: global }
  3rd-job-with-a-name-that-is-longer-than-a-cronjob-may-be:
    image: busybox:1
    deploy: { mode: replicated-job, x-skein-schedule: "0 30 3 * * 5-7" }
  texts:
    image: busybox:1
    restart: "no"
    command: [sh, -c, 'for each; do printf "%s|" "$$each"; done', sh, ${awkward.map((text) => JSON.stringify(text.replaceAll('$', '$$$$'))).join(', ')}]
  script:
    command: node script.js
volumes:
  data:
  state:
  nfs: { x-skein-shared: true }
configs:
  logo: { file: ./logo.bin }
secrets:
  cert: { file: "./my cert.pem" }
  token: { file: ./token }
  inline: { content: hush }
`,
}
