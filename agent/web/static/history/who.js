// Who made an edit: the person beside the node.

/** Return the author of an edit as `alice@n1`, or only the node if no user is recorded. */
export const authorLabel = ({ author, person }) => (typeof person === "string" && person ? `${person}@${author}` : author);
