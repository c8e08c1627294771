/**
 * Scripts for the server upgrade tests. `deploy` starts a website with three replicas and a process service, and `visitor` sends
 * HTTP traffic to the three servers.
 */

export const deployShop = 'SKEIN_DIR=/var/lib/skein skein stack deploy -c compose.yaml shop'

export const deploy = `set -e; mkdir shop; cd shop; cp /bin/busybox .; echo hello >index.html
  printf 'FROM scratch\\nCOPY busybox index.html /\\n' >Dockerfile
  echo 'services: { web: { build: ., x-skein-driver: docker, command: /busybox httpd -f -p 8080, init: true, deploy: { replicas: 3 }, x-skein-routes: [{ host: shop.test, port: 8080 }, { host: admin.test, port: 8080, allow: [192.0.2.1] }] } }' >compose.yaml
  ${deployShop}; SKEIN_DIR=/var/lib/skein skein service create --name clock -- sleep 9999`

/**
 * A Node program that keeps requesting the site from every server, each time on a new connection. Its protected host
 * must refuse every request. When stdin closes, it prints the number of successes and the failures as JSON.
 */
export const visitor = `const counts = { served: 0, failed: [] }; let isOver = false; process.stdin.on('end', () => (isOver = true)).resume()
  const get = (host, site) => new Promise((resolve) => require('node:http')
    .get({ host, headers: { host: site }, agent: false, signal: AbortSignal.timeout(20000) }, (answer) => resolve(answer.resume().statusCode))
    .on('error', (error) => resolve(error.message)))
  Promise.all([1, 2, 3].map(async (n) => { while (!isOver) {
    for (const [site, expected] of [['shop.test', 200], ['admin.test', 403]]) {
      const outcome = await get('10.77.0.' + n, site)
      outcome === expected ? counts.served++ : counts.failed.push([new Date().toISOString(), 'h' + n, site, outcome].join(' ')) }
    await new Promise((resolve) => setTimeout(resolve, 100)) } })).then(() => console.log(JSON.stringify(counts)))`
