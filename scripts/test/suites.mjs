// Says which suite runs a test file. Its folder and its suffix decide; test/README.md explains both.
// A name is a file's path below test/, without `.test.ts`, such as `unit/raft/core/log` or `system/drill.release`.

/** The suite of each folder's files, by their suffix. */
const suitesByFolder = {
  unit: { '': 'main', ci: 'process', release: 'release' },
  simulation: { smoke: 'main', '': 'process', release: 'release' },
  virtual: { smoke: 'main', '': 'process', release: 'release' },
  cluster: { smoke: 'main', '': 'process', release: 'release' },
  repo: { smoke: 'main', '': 'process', release: 'release' },
  system: { '': 'system', release: 'release' },
}

/** `main` is `npm test`, and `process` the rest that needs only Node. `system` needs root or other programs. */
export const tiers = ['main', 'process', 'system']

/** `quick` is the part of `main` that starts no peer, and `prose` compares the documents with the code. */
export const suites = [...tiers, 'quick', 'prose', 'release']

export function isInSuite(suite, name) {
  if (suite === 'quick') return suiteOf(name) === 'main' && !['virtual', 'cluster'].includes(folderOf(name))
  return suiteOf(name) === suite
}

/** @throws an error for the user, if no suite would run the file */
export function suiteOf(name) {
  const folder = folderOf(name)
  if (!Object.hasOwn(suitesByFolder, folder))
    throw new Error(`test/${name}.test.ts is in no suite. Move it to one of ${Object.keys(suitesByFolder).join(', ')}.`)
  const suffix = name.slice(withoutSuffix(name).length + 1)
  if (!Object.hasOwn(suitesByFolder[folder], suffix)) {
    const known = Object.keys(suitesByFolder[folder]).filter(Boolean)
    throw new Error(`test/${name}.test.ts is in no suite. The suffixes in test/${folder} are .${known.join(' and .')}.`)
  }
  const suite = suitesByFolder[folder][suffix]
  return suite === 'process' && name.startsWith('repo/prose/') ? 'prose' : suite
}

export function folderOf(name) {
  return name.split('/')[0]
}

export function withoutSuffix(name) {
  return name.replace(/\.[^/]*$/, '')
}
