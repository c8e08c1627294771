/**
 * A lint check that finds code which depends on the wording of messages: expressions that search a message, or compare a value
 * with a sentence. It uses only syntax and names, without type information.
 */
import ts from 'typescript'

const searches = /^(?:includes|startsWith|endsWith|indexOf|lastIndexOf|match|matchAll|search|split|replace|replaceAll)$/
const messageNames =
  /^(?:message|why|reason|trouble|obstacle|blocker|namesObstacle|namesBlocker|problem|remedy|hint|detail|title|messageOf|taskText|nodeText|describe\w+)$/
/** Fields whose values are typed codes, although some contain spaces. */
const codeNames = /^(?:what|type|state|step|property|how|codes|kind|check)$/

/** @returns By file, each match as `line: code`. */
export function findTextMatches(files: ReadonlyMap<string, string>): Map<string, string[]> {
  const sources = [...files].map(([file, code]) => ts.createSourceFile(file, code, ts.ScriptTarget.Latest))
  const everywhere = new Set(sources.flatMap(sentenceConstantsOf))
  return new Map(
    sources.map((source) => {
      const constants = [...sentenceConstantsOf(source), ...importsOf(source).filter((name) => everywhere.has(name))]
      const found: string[] = []
      const visit = (node: ts.Node): undefined => {
        if (!isMatch(node, constants)) return ts.forEachChild(node, visit)
        const { line } = source.getLineAndCharacterOfPosition(node.getStart(source))
        found.push(`${line + 1}: ${node.getText(source).slice(0, 100)}`)
      }
      visit(source)
      return [source.fileName, found]
    }),
  )
}

function isMatch(node: ts.Node, constants: readonly string[]): boolean {
  if (ts.isRegularExpressionLiteral(node)) return isSentence(node)
  if (ts.isNewExpression(node)) return nameOf(node.expression) === 'RegExp' && isSentence(node.arguments?.[0], constants)
  if (ts.isSwitchStatement(node))
    return node.caseBlock.clauses.some(
      (each) => ts.isCaseClause(each) && isMessage(node.expression) && compares(node.expression, each.expression, constants),
    )
  if (ts.isBinaryExpression(node) && /^[!=]==?$/.test(ts.tokenToString(node.operatorToken.kind) ?? ''))
    return compares(node.left, node.right, constants) || compares(node.right, node.left, constants)
  if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return false
  const [{ expression: receiver, name }, [argument]] = [node.expression, node.arguments]
  if (argument === undefined) return false
  if (/^(?:test|exec)$/.test(name.text)) return isMessage(argument)
  if (/^(?:includes|has)$/.test(name.text) && /^(?:message|why)$/.test(nameOf(argument))) return true
  return searches.test(name.text) && (isMessage(receiver) || isSentence(argument, constants))
}

function compares(subject: ts.Node, value: ts.Node, constants: readonly string[]): boolean {
  if (isSentence(value, constants)) return !codeNames.test(nameOf(subject))
  // `why` and `reason` also name typed codes, so a single word counts only for a task, a node or a `message`.
  const isOfRecord = ts.isPropertyAccessExpression(subject) && /^(?:task|node)$/.test(nameOf(subject.expression))
  const isText = nameOf(subject) === 'message' || (isOfRecord && isMessage(subject))
  return isText && ts.isStringLiteralLike(value) && value.text !== ''
}

function isMessage(node: ts.Node): boolean {
  return messageNames.test(nameOf(node))
}

/** The variable, field or function that a value comes from. */
function nameOf(node: ts.Node): string {
  if (ts.isIdentifier(node)) return node.text
  if (ts.isCallExpression(node) || ts.isParenthesizedExpression(node) || ts.isNonNullExpression(node))
    return nameOf(node.expression)
  if (ts.isBinaryExpression(node)) return nameOf(node.left)
  if (!ts.isPropertyAccessExpression(node)) return ''
  return /^(?:toLowerCase|trim|slice)$/.test(node.name.text) ? nameOf(node.expression) : node.name.text
}

/**
 * Whether an expression is prose: a literal with several words, a constant that holds one, or a value from one of skein's message
 * tables or formatters.
 */
function isSentence(node: ts.Node | undefined, constants: readonly string[] = []): boolean {
  if (node === undefined) return false
  if (ts.isIdentifier(node)) return constants.includes(node.text)
  if (ts.isPropertyAccessExpression(node) || ts.isElementAccessExpression(node) || ts.isCallExpression(node))
    return /^(?:legacy\w+Text|driverPhrases|describe\w+Reason)$/.test(nameOf(node.expression))
  const parts = ts.isTemplateExpression(node) ? [node.head, ...node.templateSpans.map(({ literal }) => literal)] : [node]
  return parts.some((part) => 'text' in part && /[a-z]{2} [a-z]| [a-z]{2,} /.test(String(part.text)))
}

function sentenceConstantsOf({ statements }: ts.SourceFile): string[] {
  const declarations = statements.filter(ts.isVariableStatement).flatMap(({ declarationList }) => declarationList.declarations)
  return declarations.filter(({ initializer }) => isSentence(initializer)).map(({ name }) => nameOf(name))
}

function importsOf({ statements }: ts.SourceFile): string[] {
  const bindings = statements.filter(ts.isImportDeclaration).flatMap(({ importClause }) => importClause?.namedBindings ?? [])
  return bindings.filter(ts.isNamedImports).flatMap(({ elements }) => elements.map(({ name }) => name.text))
}
