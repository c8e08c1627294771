/** Real WordPress and MariaDB follow the migration guide from Docker Compose to skein and back, twice. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { composeBlocker, composeDir, shellOf } from '../../../../support/compose.js'
import { enterLab, eventually } from '../../../../support/engine.js'
import { labAddress } from '../../../../support/lab.js'
import { upInLab } from '../../../../support/lab-peer.js'

/** Runs the rest of the file in a sandbox of Linux namespaces, where it starts its own Docker engine and `skein up`. */
const lab = await enterLab()
t.setTimeout(900_000)
const site = `http://${labAddress}:8080`

const files = {
  'compose.yaml': `name: blog
services:
  db:
    image: mariadb:debian
    restart: always
    command: sh /start.sh
    volumes: [./db:/data, ./start-db.sh:/start.sh:ro]
    healthcheck: { test: mariadb -h 127.0.0.1 -u blog -psecret -e 'select 1' blog, interval: 1s, start_period: 2m }
  wordpress:
    image: wordpress:debian
    restart: unless-stopped
    command: [sh, -c, 'chown www-data /var/www/html/uploads; . /etc/apache2/envvars; mkdir -p $$APACHE_RUN_DIR; exec apache2 -DFOREGROUND']
    ports: ['8080:80']
    volumes: [./html:/var/www/html:ro, ./uploads:/var/www/html/uploads]
    depends_on: { db: { condition: service_healthy } }
`,
  'start-db.sh': `set -e
options='--no-defaults --datadir=/data --user=root --innodb-log-file-size=8M --skip-name-resolve'
[ -d /data/mysql ] || mariadb-install-db $options --skip-test-db
printf '%s\\n' 'create database if not exists blog;' "grant all on blog.* to blog identified by 'secret';" >/tmp/init.sql
exec mariadbd $options --socket=/tmp/socket --init-file=/tmp/init.sql
`,
  'html/blog.php': `<?php
$settings = ['ABSPATH' => '/usr/share/wordpress/', 'WP_CONTENT_DIR' => __DIR__, 'WP_CONTENT_URL' => '${site}', 'WP_SITEURL' => '${site}',
  'DB_HOST' => 'blog-db-1', 'DB_NAME' => 'blog', 'DB_USER' => 'blog', 'DB_PASSWORD' => 'secret', 'WP_INSTALLING' => isset($_GET['install']),
  'WP_HTTP_BLOCK_EXTERNAL' => true, 'DISABLE_WP_CRON' => true, 'AUTOMATIC_UPDATER_DISABLED' => true];
foreach ($settings as $name => $value) define($name, $value);
function wp_mail() {}
$table_prefix = 'wp_';
require ABSPATH . 'wp-settings.php';
if (WP_INSTALLING) {
  require ABSPATH . 'wp-admin/includes/upgrade.php';
  wp_install('Blog', 'admin', 'admin@blog.test', false);
  wp_delete_post(1, true);
}
if (isset($_GET['post'])) {
  $upload = wp_upload_bits("$_GET[post].txt", null, "upload of $_GET[post]");
  wp_insert_post(['post_title' => $_GET['post'], 'post_content' => $upload['url'], 'post_status' => 'publish']);
}
echo json_encode(array_column(get_posts(['numberposts' => -1, 'orderby' => 'ID', 'order' => 'ASC']), 'post_content', 'post_title'));
`,
}

async function get(url: string): Promise<string> {
  const response = await fetch(url, { headers: { connection: 'close' } })
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`)
  return await response.text()
}

t.test('the posts and uploads of every stage survive', { skip: composeBlocker() ?? false, timeout: 900_000 }, async (t) => {
  const [engine, dir] = [await lab.startEngine(), lab.dir()]
  await text(await engine.docker.importImage(join(composeDir, 'wordpress.tar'), { repo: 'wordpress', tag: 'debian' }))
  await engine.docker.getImage('wordpress:debian').tag({ repo: 'mariadb', tag: 'debian' })
  const peer = await upInLab(engine, 'h1')
  t.teardown(() => peer.end('SIGTERM'))
  const { run } = shellOf(engine.socket, `${engine.dir}/h1`)
  await run(dir, 'mkdir -p html/uploads')
  for (const [name, content] of Object.entries({ ...files, 'html/up': 'up' })) writeFileSync(join(dir, name), content)
  const up = 'docker-compose up -d --pull never'
  // The commands that lead to each stage. Each stage adds a post with an upload, and must still serve all earlier ones.
  const stages = {
    compose: up,
    skein: 'skein stack plan --mode compose && docker-compose down && skein deploy --mode compose --yes',
    updated: "sed -i 's/^    restart:/    environment: [EDITION=2]\\n&/' compose.yaml && skein deploy --yes",
    back: `skein stack rm blog && ${up}`,
    again: 'docker-compose down && skein deploy --mode compose --yes',
    home: `skein stack rm blog && ${up}`,
  }
  const expected: string[] = []
  for (const [stage, commands] of Object.entries(stages)) {
    await run(dir, commands)
    await eventually('Apache listens', () => get(`${site}/up`).catch(() => false))
    if (expected.length === 0) await get(`${site}/blog.php?install`)
    const posts: Record<string, string> = JSON.parse(await get(`${site}/blog.php?post=${stage}`))
    expected.push(`${stage}: upload of ${stage}`)
    t.strictSame(
      await Promise.all(Object.entries(posts).map(async ([title, url]) => `${title}: ${await get(url)}`)),
      expected,
      stage,
    )
  }
})
