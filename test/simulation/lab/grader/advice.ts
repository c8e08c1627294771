/** The advice that the Raft grader (`skein lab check`) should give a student for each of the deliberate bugs in mistakes.ts. */

/** Maps the start of each piece of advice to the names of the mistakes that should get it. All other mistakes should get none. */
const mistakesByAdvice: Readonly<Record<string, RegExp>> = {
  'Reset the election timer only': /^a timer reset by/,
  'Reset the election timer when': /^no timer reset/,
  'All servers time out at once': /not random/,
  'It has received a vote of an earlier term': /stale vote/,
  'It has received the same vote twice': /a vote twice/,
  'It needs 2 granted votes': /majority of the peers|counting a refusal/,
  'It has led an earlier term': /never cleared|without stepping down/,
  'Check the spelling: the code reads voteGarnted': /misspelt field in a reply/,
  'Check the spelling: the code reads lastLogterm': /misspelt field that is read/,
  'Check the spelling of lastLogterm': /misspelt field that is sent/,
  'The first reply can be lost': /not repeated/,
  'Refuse an older term': /sender's term|entries accepted from an old/,
  'Reply at once if the term is older': /snapshot accepted from an old/,
  'Take the newer term': /^the term of .* ignored|without taking the term/,
  'Step down only': /stepping down for an old/,
  'Increment currentTerm': /election in the same term/,
  'Compare the last terms': /no up-to-date check|the check by (\w+ alone|term or)/,
  'Delete entries only': /^truncating/,
  'It has received a reply to a request of term': /stale reply/,
  "Its leader's requests have verified": /^committing (up to|one entry|entries that)/,
  'Take leaderCommit only': /commitIndex that falls/,
  'It has restarted. Store currentTerm': /term that is not stored|without the term/,
  'It has restarted in between. Store votedFor': /vote (that is not )?(stored|loaded)|without the vote/,
  'It has restarted since. Store the log': /log .*stored|snapshot that is not stored|without the log/,
  'A restart empties': /lastApplied|restored at the start/,
  'Ignore a snapshot that': /^an old snapshot|^a snapshot (compared|installed unless|that discards)/,
  'Discard the entries': /no compaction/,
}

export function adviceFor(mistake: string): RegExp {
  return new RegExp(`^${Object.keys(mistakesByAdvice).find((advice) => mistakesByAdvice[advice]?.test(mistake)) ?? '$'}`)
}

/** Extracts the advice from a failure message, which first states what happened. */
export function adviceIn(message = ''): string {
  return message
    .split(/\. (?!Acknowledged)/)
    .slice(1)
    .join('. ')
}
