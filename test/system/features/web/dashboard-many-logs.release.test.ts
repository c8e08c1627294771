/**
 * Tests the dashboard's log page in Chromium with a large log: five replicas on a real peer print 100,000 lines in all.
 *
 * The page must render only 500 lines, download every line once, and find a line with its stack trace and context. It must show
 * HTML, invalid UTF-8, JSON and a huge line as text, and a crashed task must link to its log. A submitted action must report its
 * outcome after its dialog has closed. Any console error or request to another origin fails the test.
 */
import { testLogPage } from './log-page.js'

testLogPage(100_000)
