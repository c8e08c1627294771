// Released versions of skein name guides that have since been merged into others. Their addresses keep working.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Each former guide, with the guide and the section that replace it. */
export const movedGuides = {
  'bug-reports': ['troubleshooting', 'report-a-bug'],
  'busy-apps': ['my-app', 'apps-that-block-their-event-loop'],
  'compose-mode': ['from-swarm-or-compose', 'compose-mode'],
  'disposable-instances': ['app-deploys', 'disposable-app-instances'],
  lessons: ['lab', 'lessons-on-raft'],
  platform: ['deploy-from-code', 'build-a-platform'],
  reboots: ['servers', 'rebooting-a-server'],
  snapshots: ['move-and-copy-data', 'volume-snapshots'],
}

/** Writes a page at each former address. A merged guide keeps its headings, so the script passes a link's anchor on. */
export function writeRedirects(publicDir) {
  const dir = join(publicDir, 'docs/guides')
  mkdirSync(dir, { recursive: true })
  for (const [former, [guide, section]] of Object.entries(movedGuides)) {
    const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>This page has moved</title>
<link rel="icon" href="data:,">
<script>location.replace('${guide}.html' + (location.hash || '#${section}'))</script>
<p>This page has <a href="${guide}.html#${section}">moved</a>.</p>
</html>
`
    writeFileSync(join(dir, `${former}.html`), html)
  }
}
