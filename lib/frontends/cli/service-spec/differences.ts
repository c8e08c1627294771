/** Describes how two specs of a service differ, with one line of text for each changed setting. No I/O happens here. */
import { isDeepStrictEqual } from 'node:util'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { itemsOf, valueAt } from './change.js'
import { isKeyed, type ListSetting, map, ofPair, type SpecSetting, type ValueSetting, value } from './setting.js'
import { specSettings } from './settings.js'

export interface SettingDifference {
  /** The setting's flag, without dashes. */
  readonly flag: string
  readonly type: 'added' | 'removed' | 'changed'
  /** For example `~ replicas 1 → 3`. A variable's value is never shown, because it may be a secret. */
  readonly text: string
}

/** Settings of stack files and of the API, for which there is no flag. */
const unflagged: readonly SpecSetting[] = [
  ...Object.entries({
    'driver-options': 'task.options',
    'local-image': 'task.localImage.ids',
    'stored-image': 'task.localImage.stored',
    completions: 'mode.job.completions',
    aliases: 'task.container.aliases',
    'stdin-open': 'task.container.openStdin',
    pid: 'task.container.pidMode',
    ipc: 'task.container.ipcMode',
    'backup-modes': 'backupModes',
  }).map(([name, path]) => value(name, path, '', { parse: String, show: (input) => JSON.stringify(input) })),
  map('pre-deploy-env', 'preDeploy.env', '', { show: ofPair.nameOf }),
]

/** Returns the differences in the order of `specSettings`. Setting a default value explicitly does not count as one. */
export function settingDifferences(was: ServiceSpec, now: ServiceSpec): readonly SettingDifference[] {
  return [...specSettings, ...unflagged].flatMap((setting: SpecSetting) =>
    setting.kind === 'value' ? ofValue(was, now, setting) : ofItems(was, now, setting),
  )
}

/** Compares a single value. `setting.fallback` is its default, as text. */
function ofValue(was: ServiceSpec, now: ServiceSpec, setting: ValueSetting): readonly SettingDifference[] {
  const [before, after] = [valueAt(was, setting.path), valueAt(now, setting.path)]
  if (isDeepStrictEqual(before, after)) return []
  const textOf = (value: unknown): string => (value === undefined ? setting.fallback : setting.show(value))
  const isDefault = (value: unknown): boolean => value === undefined || textOf(value) === setting.fallback
  if (isDefault(before) && isDefault(after)) return []
  // `args` is the flag by which an update gives a command.
  const what = setting.flag === 'args' ? 'command' : setting.flag
  const type = isDefault(after) ? 'removed' : isDefault(before) ? 'added' : 'changed'
  return [{ flag: setting.flag, type, text: `~ ${what} ${textOf(before)} → ${textOf(after)}` }]
}

/**
 * Compares a list or a map. The items of a keyed setting, such as variables, are matched by name and can change. Other items are
 * matched by their whole text, so they are only added or removed.
 */
function ofItems(was: ServiceSpec, now: ServiceSpec, setting: ListSetting): readonly SettingDifference[] {
  const { flag, nameOf, show } = setting
  const identityOf = isKeyed(setting) ? nameOf : show
  const before = new Map(itemsOf(was, setting).map((item) => [identityOf(item), item]))
  const after = new Map(itemsOf(now, setting).map((item) => [identityOf(item), item]))
  const found: SettingDifference[] = []
  for (const [identity, item] of before) {
    const next = after.get(identity)
    if (next === undefined) found.push({ flag, type: 'removed', text: `- ${flag} ${show(item)}` })
    else if (isKeyed(setting) && !isDeepStrictEqual(item, next)) {
      const [old, text] = [show(item), show(next)]
      found.push({ flag, type: 'changed', text: `~ ${flag} ${old === text ? text : `${old} → ${text}`}` })
    }
  }
  for (const [identity, item] of after)
    if (!before.has(identity)) found.push({ flag, type: 'added', text: `+ ${flag} ${show(item)}` })
  return found
}
