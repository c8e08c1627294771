import t from 'tap'
import { withGenerations } from '../../lib/compose/generations.js'
import { parseStack } from '../../lib/compose/stack.js'
import type { ServiceSpec } from '../../lib/index.js'

function read(keys: object) {
  const file = { services: { web: { image: 'web', ...keys } }, secrets: { pem: { external: true } } }
  const { services, findings } = parseStack(JSON.stringify(file), { stack: 's', dir: '/', env: {} })
  return { spec: services[0] as ServiceSpec, notes: JSON.stringify(findings) }
}
const router = 'traefik.http.routers.r'
const labelled = (rule: string, ...more: string[]) => read({ deploy: { labels: [`${router}.rule=${rule}`, ...more] } })

t.test('x-skein-routes has a short and a long form, and follows the generations of a secret', async (t) => {
  const { spec } = read({
    'x-skein-routes': ['a.test/api', { host: 'b.test', port: 81, max_body: '1k', tls: { secret: 'pem' } }],
  })
  t.same(withGenerations(spec, 'secret', new Map([['pem', 'pem-2']])).routes, [
    { host: 'a.test', path: '/api' },
    { host: 'b.test', port: 81, bodyBytesMax: 1024, tls: { secret: 'pem-2' } },
  ])
  t.match(read({ 'x-skein-routes': [{ host: 'a b' }] }).notes, /x-skein-routes.*host name/)
})

t.test('Traefik rules of Host and PathPrefix become routes', async (t) => {
  t.same(labelled('Host(`a.test`) || (Host(`b.test`) && PathPrefix(`/x`))').spec.routes, [
    { host: 'a.test' },
    { host: 'b.test', path: '/x' },
  ])
  const more = [`${router}.tls.certResolver=le`, 'traefik.http.services.x.loadbalancer.server.port=81']
  t.same(labelled('Host(`a.test`)', ...more).spec.routes, [{ host: 'a.test', port: 81, tls: 'acme' }])
  t.equal(labelled('Host(`a.test`)', 'traefik.enable=false').spec.routes, undefined)
})

t.test('a router that restricts access in other ways is reported, and opens nothing', async (t) => {
  for (const { spec, notes } of [
    labelled('Host(`a.test`) && Method(`GET`)'),
    labelled('Host(`a.test`)', `${router}.middlewares=auth`),
    labelled('Host(`a.test`)', `${router}2.rule=PathPrefix("/admin")`, `${router}2.middlewares=auth`),
  ]) {
    t.equal(spec.routes, undefined)
    t.match(notes, 'write `x-skein-routes`')
  }
})
