// Reads and writes the version wherever the checkout names it.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { git, read, replaceIn, root } from './checkout.mjs'

const versionFile = 'lib/base/version.ts'
export const releasesFile = 'test/support/earlier-releases.ts'
const firstHeading = /^## .*$/m

export const currentVersion = () => JSON.parse(read('package.json')).version
export const currentLevel = () => Number(/releaseLevel = (\d+)/.exec(read(versionFile))[1])
export const isTagged = (version) => git('tag', '--list', `v${version}`) !== ''
/** Releases before 0.10.0 have no tags, so the tests' list of earlier releases counts too. */
export const isListed = (version) => read(releasesFile).includes(`'${version}':`)
const isReleased = (version) => isTagged(version) || isListed(version)

export function checkVersion(version) {
  if (!/^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}$/.test(version))
    throw new Error(`${version} is not a version. Give three numbers, such as ${currentVersion()}.`)
  if (version.localeCompare(currentVersion(), 'en', { numeric: true }) < 0)
    throw new Error(`${version} is lower than ${currentVersion()}, the version in package.json.`)
  if (isReleased(version)) throw new Error(`${version} is already released. Give a higher version.`)
  const [heading = ''] = firstHeading.exec(read('CHANGELOG.md')) ?? []
  if (!/unreleased/i.test(heading) && !heading.startsWith(`## ${version} `))
    throw new Error(`CHANGELOG.md has no section for ${version}. List its changes under a first heading "## Unreleased".`)
}

export function setVersion(version) {
  const previous = currentVersion()
  for (const path of ['package.json', 'package-lock.json']) replaceIn(path, /(?<="name": "skein",\s+"version": ")[^"]+/g, version)
  replaceIn(versionFile, /(?<=releaseVersion = ')[^']+/, version)
  replaceIn(versionFile, /(?<=firstReleases = \[)[^\]]+/, (list) => {
    const releases = list.match(/[\d.]+/g)
    const at = currentLevel() - 1
    if (releases[at] === undefined || !isReleased(releases[at])) releases[at] = version
    return releases.map((each) => `'${each}'`).join(', ')
  })
  // Install commands name the tarball, and one example names an image that is built from it.
  for (const path of git('ls-files', '-z', '*.md', 'examples', ':!CHANGELOG.md').split('\0').filter(Boolean)) {
    const text = read(path)
    const changed = text
      .replaceAll(`skein-${previous}.tgz`, `skein-${version}.tgz`)
      .replaceAll(`/skein:${previous}`, `/skein:${version}`)
    if (changed !== text) writeFileSync(join(root, path), changed)
  }
}

export function dateChangelog(version, date) {
  replaceIn('CHANGELOG.md', firstHeading, `## ${version} (${date.toISOString().slice(0, 10)})`)
}

/** Makes a tagged release the one that the upgrade tests start from, and opens the changelog for the next. */
export function listRelease(version) {
  const commit = git('rev-parse', `v${version}^{commit}`)
  replaceIn(releasesFile, /(?<=const commits = \{[^}]*)\}/, `  '${version}': '${commit}',\n}`)
  replaceIn(releasesFile, /(?<=lastRelease = ')[^']+/, version)
  replaceIn('CHANGELOG.md', firstHeading, (heading) => (/unreleased/i.test(heading) ? heading : `## Unreleased\n\n${heading}`))
}
