// The capital letters and full stops of finished texts. Nothing else may depend on the words that these functions look at.

/** The first word of a sentence that begins with a program, a setting or a file, whose spelling must not change. */
const TECHNICAL_WORD = /^(multipathd?|iscsid|udev|pvresize|fstab)\b|^\S*[-_./]\w/;
/** The first words of the agent's messages that are no names. Any other message may begin with the name of a node or a LUN. */
const PLAIN_WORD = /^(the|this|an?|another|all|no|conflicting|changes|some|several|two) (?!(on|and) )/;

const capitalized = (words) => words.charAt(0).toUpperCase() + words.slice(1);

/** Return the description of a code with a capital letter, unless it begins with a technical word. */
export const capitalizedDescription = (description) => (TECHNICAL_WORD.test(description) ? description : capitalized(description));

/** Return a message with a capital letter, unless it may begin with a name. */
export const capitalizedMessage = (message) => (PLAIN_WORD.test(message) ? capitalized(message) : message);

/** Return a text with a last full stop. */
export const withFullStop = (words) => (words.endsWith(".") ? words : `${words}.`);

/** Return a hint with a last full stop, unless it ends with a command. */
export const endedHint = (hint) => (hint.endsWith("`") ? hint : withFullStop(hint));
