/**
 * Tests that the `skein compose` commands that ask the engine do what Docker Compose does. `project.steps` runs each shell line under
 * both tools, as `compose`, and compares the outcomes. A pair is a line with its expected stdout.
 */
import t from 'tap'
import { timeout, twins } from './shop.js'

t.test('ps -q, port, images, stats and config --images', { timeout }, async (t) => {
  // `twins` has one Docker engine for each tool, and a shared registry. `seen` is the project's name, and `base` is busybox.
  const [project, image] = [twins.projectOf(t, 'seen'), `${twins.registry}/base`]
  const idle = { image, command: 'sleep 9999', stop_grace_period: '0s', deploy: { update_config: { monitor: '100ms' } } }
  const web = { ...idle, ports: ['8091:80', '127.0.0.1:8092:53/udp', '81'] }
  const services = { web, db: idle, tool: { build: '.', profiles: ['tools'] } }
  project.write({ 'compose.yaml': { services }, Dockerfile: `FROM ${image}` })
  await project.steps([
    ['compose config --images', `${image}\n${image}\n`],
    // skein names a built image PROJECT_SERVICE.
    ['compose --profile tools config --images | grep tool | tr _ -', 'seen-tool\n'],
    ['compose ps -q', ''],
    'compose up -d',
    'compose restart web',
    ['diff <(compose ps -q | sort) <(docker ps -q --no-trunc | sort)', ''],
    ['compose port web 80; compose port --protocol udp web 53', '0.0.0.0:8091\n127.0.0.1:8092\n'],
    ['diff <(compose port web 81) <(docker port "$(compose ps -q web)" 81 | head -1)', ''],
    ['! compose port web 82', ''],
    [`diff <(compose images -q) <(docker inspect -f '{{.Image}}' "$(compose ps -q db)" | cut -d: -f2)`, ''],
    [`compose images web | awk '{ print $2, $3 }'`, `REPOSITORY TAG\n${image} latest\n`],
    ['compose stats --no-stream | grep -c seen', '2\n'],
    ['compose stop web >&2; compose ps -q web; ! compose port web 80', ''],
  ])
})

t.test('kill and top, and the restart of a service with a route', { timeout }, async (t) => {
  const [project, image] = [twins.projectOf(t, 'signals'), `${twins.registry}/base`]
  const script = "trap 'echo >>/reloads' HUP; trap 'exit 0' TERM; httpd; while :; do sleep 9999 & wait; done"
  const server = { image, command: ['sh', '-c', script], restart: 'always', deploy: { update_config: { monitor: '100ms' } } }
  const web = { ...server, 'x-skein-routes': [{ host: 'signals.test', port: 80 }] }
  project.write({ 'compose.yaml': { services: { web, db: server } } })
  await project.steps([
    'compose up -d',
    ["compose top db | grep -c 'sleep 9999$'", '1\n'],
    '! compose kill -s HUPP',
    [
      'compose kill -s HUP web >&2; compose exec -T web sh -c "until [ -e /reloads ]; do sleep 0.1; done; wc -l </reloads"',
      '1\n',
    ],
    ['compose restart web >&2; compose exec -T web wc -l /reloads', '1 /reloads\n'],
    ['compose kill db >&2; compose ps -q db', ''],
    'compose kill -s TERM web; while [ -n "$(compose ps -q web)" ]; do sleep 0.1; done',
    ['compose up -d >&2; compose exec -T web wc -l /reloads', '1 /reloads\n'],
  ])
})
