// The peggy grammar of SQL92 as RocketMQ 5.5 reads it (rocketmq-filter, SelectorParser.jj). scripts/make-parser.ts
// generates sql92-parser.ts from it. The input has one letter for each token (see sql92-lexer.ts), and the texts of the
// tokens are in `options.images`. The result is a plain tree, whose operands sql92-tree.ts then checks.
//
//   N NOT   A AND   O OR   B BETWEEN   I IN   T TRUE   F FALSE   U NULL   S IS   C CONTAINS   W STARTSWITH   E ENDSWITH
//   d decimal   f float   s text   i name   = equal   ! unequal   > greater   g at least   < less   l at most
//   ( , ) + - themselves   ? an invalid token
//
// RocketMQ's grammar does not require the text to end after the expression. Whatever follows a complete expression and
// cannot continue it is ignored, as long as it begins with a valid token. That grammar also never backtracks: once an
// operator appears where one is allowed, its operands must follow. The `!` after each repetition enforces that.
//
// The rule Start has a display name because peggy then does not collect the expected tokens, which nobody needs.

Start 'expression' = @Or !'?' .*

Or = first:And rest:('O' @And)* !'O' { return rest.length === 0 ? first : { kind: 'or', items: [first, ...rest] }; }

And = first:Equality rest:('A' @Equality)* !'A' { return rest.length === 0 ? first : { kind: 'and', items: [first, ...rest] }; }

Equality = first:Comparison rest:EqualityEnd* ![=!S] { return rest.reduce((left, end) => ({ ...end, left }), first); }

EqualityEnd
  = '=' right:Comparison { return { kind: 'equal', right }; }
  / '!' right:Comparison { return { kind: 'notEqual', right }; }
  / 'S' not:'N'? 'U' { return { kind: not === null ? 'isNull' : 'isNotNull' }; }

Comparison = first:Unary rest:ComparisonEnd* ![>g<lNCWEBI] { return rest.reduce((left, end) => ({ ...end, left }), first); }

ComparisonEnd
  = op:Order right:Unary { return { kind: 'order', op, right }; }
  / not:'N'? end:WordEnd { return { ...end, not: not !== null }; }

WordEnd
  = what:Part text:Text { return { kind: 'part', what, text }; }
  / 'B' low:Unary 'A' high:Unary { return { kind: 'between', low, high }; }
  / 'I' '(' first:Text rest:(',' @Text)* ')' { return { kind: 'in', texts: [first, ...rest] }; }

Unary
  = 'i' { return { kind: 'property', name: options.images[offset()] }; }
  / text:Text { return { kind: 'text', text }; }
  / 'd' { return { kind: 'decimal', text: options.images[offset()] }; }
  / 'f' { return { kind: 'float', text: options.images[offset()] }; }
  / '(' @Or ')'
  / '+' @Unary
  / '-' of:Unary { return { kind: 'negate', of }; }
  / 'N' of:Unary { return { kind: 'not', of }; }
  / 'T' { return { kind: 'boolean', value: true }; }
  / 'F' { return { kind: 'boolean', value: false }; }
  / 'U' { return { kind: 'null' }; }

Text = 's' { return options.images[offset()].slice(1, -1).replaceAll("''", "'"); }
Order = [>g<l] { return options.images[offset()]; }
Part = [CWE] { return options.images[offset()].toUpperCase(); }
