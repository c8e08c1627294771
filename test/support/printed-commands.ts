/** Finds the `skein` commands in messages and documents, and checks them against the declarations of the CLI. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Command, Option } from 'commander'
import ts from 'typescript'
import { commandEquivalents } from '../../lib/frontends/cli/hints.js'
import { read, root } from './documents.js'

/** Stands for a value that a message computes. */
export const computed = '§'

export interface PrintedCommand {
  /** The words after `skein`. */
  readonly words: readonly string[]
  /** Such as `queue purge`. */
  readonly name: string
  /** Why the CLI would reject it, even as a mere mention of a command or flag. */
  readonly mistakes: readonly string[]
  /** The required arguments and flags that it lacks. */
  readonly missing: readonly string[]
  /** It is meant to be pasted: it has an argument, or the text says to run it. */
  readonly isOrder: boolean
}

/** The texts in `lib/` that contain `skein `, with `computed` in place of each expression. */
export function messagesOfLib(): { readonly file: string; readonly text: string }[] {
  const files = readdirSync(join(root, 'lib'), { recursive: true, encoding: 'utf8' }).filter((name) => /\.tsx?$/.test(name))
  return files.flatMap((file) => {
    const [source, texts] = [read(`lib/${file}`), [] as string[]]
    const visit = (node: ts.Node): void => {
      const text = ts.isBinaryExpression(node.parent ?? node) && textOf(node.parent) !== undefined ? undefined : textOf(node)
      if (text?.includes('skein ')) texts.push(text)
      ts.forEachChild(node, visit)
    }
    if (/^(?!\s*(?:\/?\*|\/\/)).*skein /m.test(source)) visit(ts.createSourceFile(file, source, ts.ScriptTarget.Latest, true))
    return texts.map((text) => ({ file, text }))
  })
}

function textOf(node: ts.Node): string | undefined {
  if (ts.isStringLiteralLike(node)) return node.text
  if (ts.isJsxText(node)) return node.text.replace(/\s+/g, ' ') + computed
  if (ts.isTemplateExpression(node))
    return [node.head, ...node.templateSpans.map(({ literal }) => literal)].map(({ text }) => text).join(computed)
  if (!ts.isBinaryExpression(node) || node.operatorToken.kind !== ts.SyntaxKind.PlusToken) return undefined
  const parts = [textOf(node.left), textOf(node.right)]
  return parts.some((part) => part !== undefined) ? parts.map((part) => part ?? computed).join('') : undefined
}

/** A command in backticks ends with them. In a sentence, it ends at punctuation, or at the first word that is no argument. */
export function commandsIn(program: Command, text: string): PrintedCommand[] {
  return [...text.matchAll(/(?<![\w./@:'"=-])skein (?=[a-z-])/g)].flatMap(({ index }) => {
    const [before, after] = [text.slice(0, index), text.slice(index + 'skein '.length)]
    const isQuoted = /`(?:sudo |npx |\w+=\S+ )*$/.test(before) && before.split('`').length % 2 === 0
    const line = after.split(isQuoted ? /`| (?:[|<>#]|&&|2>)[ &]/ : /[;,:]\s|[`()\n]|[.?;,:]$|\. | [|<>#] | && /)[0] as string
    const words = line.match(/(?:'[^']*'|"[^"]*"|\S)+/g) ?? []
    const [first = '', isRun] = [words[0], /\b[Rr]un `?(?:sudo )?$/.test(before)]
    // Otherwise it is a sentence about skein.
    const isCommand = childOf(program, first) || foreignCommands.has(first) || program.options.some(({ long }) => long === first)
    if (!isCommand && !isQuoted && !isRun && !/(?:\bsee |\()$/.test(before)) return []
    const command = readCommand(program, words, isQuoted)
    return { ...command, isOrder: isRun || command.isOrder }
  })
}

/** Docker's commands, which a message may name by mistake. */
const foreignCommands = new Set(Object.keys(commandEquivalents).flatMap((keys) => keys.split(', ')))

function childOf(command: Command, word: string): Command | undefined {
  return command.commands.find((each) => [each.name(), ...each.aliases()].includes(word))
}

const isPlaceholder = (word: string): boolean => /[§…|]|^[<[$]|^[A-Z]{2}/.test(word)

/** English words that follow a command in a sentence, where an argument could stand. */
const prose =
  /^(?:and|or|on|to|in|if|for|with|without|from|as|at|is|has|again|first|there|once|unless|when|which|that|now|instead)$/

function readCommand(program: Command, all: readonly string[], isQuoted: boolean): PrintedCommand {
  const [path, args, mistakes, flags] = [[] as string[], [] as string[], [] as string[], new Set<Option>()]
  let [command, at, isOpen] = [program, 0, false]
  for (; at < all.length; at++) {
    const word = all[at] as string
    const child = args.length === 0 ? childOf(command, word) : undefined
    const declared = command.registeredArguments
    isOpen ||= /…|.§|§./.test(word)
    if (child !== undefined) {
      command = child
      path.push(child.name())
    } else if (word === '--' || (command.parent?.name() === 'compose' && declared[args.length]?.name() === 'command')) {
      const rest = all.slice(at + 1, isQuoted ? undefined : at + 2)
      args.push(...(word === '--' ? [] : [word]), ...rest)
      at += rest.length
    } else if (/^--?[a-zA-Z§]/.test(word)) {
      const [flag = '', inline] = word.split(/=(.*)/)
      const options = optionsFor(command, flag)
      if (options.includes(undefined) && !isPlaceholder(flag) && !/^(?:-h|--help)$/.test(flag))
        mistakes.push(`unknown flag ${flag}`)
      const option = options.at(-1)
      if (option !== undefined) flags.add(option)
      const value = inline ?? (option?.required && !all[at + 1]?.startsWith('--') ? all[++at] : undefined)
      if (
        value !== undefined &&
        !isPlaceholder(value) &&
        option?.argChoices?.includes(value) === false &&
        (isQuoted || !prose.test(value))
      )
        mistakes.push(`${flag} cannot be ${value}`)
    } else if (command.commands.length > 0 && declared.length === 0) {
      isOpen = isPlaceholder(word) || word === 'help'
      if (!isOpen && (isQuoted || !prose.test(word))) mistakes.push(`unknown command ${word}`)
      at += Number(!isOpen && mistakes.length > 0)
      break
    } else {
      const argument = declared[args.length] ?? (declared.at(-1)?.variadic ? declared.at(-1) : undefined)
      const isValue = isPlaceholder(word) || /[^a-z]/.test(word) || argument?.argChoices?.includes(word)
      // In a sentence, a plain word is an argument only if one is required. A verb such as `shows` is none.
      if (
        !isQuoted &&
        !isValue &&
        (!declared[args.length]?.required || (at < all.length - 1 && (prose.test(word) || word.endsWith('s'))))
      )
        break
      if (argument === undefined && !/§|…/.test(word)) mistakes.push(`too many arguments: ${word}`)
      if (argument?.argChoices?.includes(word) === false && !isPlaceholder(word))
        mistakes.push(`${argument.name()} cannot be ${word}`)
      args.push(word)
    }
  }
  const missing = [
    ...command.registeredArguments.slice(args.length).flatMap((each) => (each.required ? each.name() : [])),
    ...command.options.flatMap((each) => (each.mandatory && !flags.has(each) ? `${each.long}` : [])),
  ]
  return { words: all.slice(0, at), name: path.join(' '), mistakes, missing: isOpen ? [] : missing, isOrder: args.length > 0 }
}

/** Short flags may be combined, as in `-it`. The flags of `skein compose` may follow its subcommand. */
function optionsFor(command: Command, flag: string): (Option | undefined)[] {
  const options = [...command.options, ...(command.parent?.name() === 'compose' ? command.parent.options : [])]
  const names = flag.startsWith('--') ? [flag] : [...flag.slice(1)].map((letter) => `-${letter}`)
  return names.map((name) => options.find(({ long, short }) => long === name || short === name))
}
