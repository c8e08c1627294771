import { holdScope } from '../hold-scope.js'

holdScope('busy', 3)
