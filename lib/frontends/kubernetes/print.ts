/** Prints an export as YAML documents. */

import { Document, isSeq, Scalar, visit, type YAMLSeq } from 'yaml'
import { escapeControls } from '../../base/text/escape-controls.js'
import type { KubeManifest, StackExport } from './input.js'

const invisible = /[\x7f-\x9f\p{Cf}\p{Zl}\p{Zp}\ufffe\uffff]/gu

export function printManifests({ stack, manifests, commands }: StackExport): string {
  const steps = commands.length === 0 ? [] : ['Before kubectl apply, run:', ...commands.map((command) => `  ${command}`)]
  const head = comments([`The stack ${stack}, exported by skein. Apply it to a namespace of its own.`, ...steps])
  return head + manifests.map(printOne).join('')
}

function printOne({ object, comment }: KubeManifest): string {
  // Kubernetes reads YAML 1.1, in which an unquoted `yes` is a boolean.
  const document = new Document(object, { aliasDuplicateObjects: false, compat: 'yaml-1.1' })
  visit(document, {
    Scalar(_key, node) {
      if (typeof node.value === 'string' && needsQuotes(node.value)) node.type = Scalar.QUOTE_DOUBLE
    },
    Pair(_key, { key, value }) {
      const isList =
        key instanceof Scalar && ['command', 'args', 'accessModes', 'values', 'add', 'drop'].includes(String(key.value))
      if (isList && isSeq<Scalar>(value)) putOnOneLine(value)
    },
  })
  const text = document.toString({ lineWidth: 0, doubleQuotedAsJSON: true, flowCollectionPadding: false })
  return `---\n${comments(comment === undefined ? [] : [comment])}${text.replace(invisible, escaped)}`
}

/** True for a text that a block would change, or that Go's YAML reader might take for a number, a date or a merge. */
function needsQuotes(text: string): boolean {
  return (
    /[^\P{Cc}\n\t]|^\s|^(?:[-+.]?\d[\d_.]*(?:e[-+]?\d+)?|[-+]?0[box][\da-f_]+|<<|=)$|^\d{4}-\d/iu.test(text) ||
    text.search(invisible) >= 0
  )
}

function putOnOneLine(list: YAMLSeq<Scalar>): void {
  const line = list.items.map(({ value }) => value).join(', ')
  if (line.length > 80 || line.includes('\n')) return
  list.flow = true
  // Go's reader of such lists stumbles over some characters that YAML 1.2 allows in plain words.
  for (const item of list.items) if (!/^[-/]*\w[-\w./=]*$/.test(String(item.value))) item.type = Scalar.QUOTE_DOUBLE
}

function escaped(character: string): string {
  const hex = (character.codePointAt(0) as number).toString(16)
  return hex.length > 4 ? `\\U${hex.padStart(8, '0')}` : `\\u${hex.padStart(4, '0')}`
}

function comments(lines: readonly string[]): string {
  return lines.map((line) => `# ${escapeControls(line).replace(invisible, escaped)}\n`).join('')
}
