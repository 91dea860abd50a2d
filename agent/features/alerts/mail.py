"""The construction of a mail whose subject arrives as it was written."""

from email.header import Header
from email.message import EmailMessage
from email.policy import SMTP

_POLICY = SMTP.clone(refold_source="none")


def new_mail(subject: str) -> EmailMessage:
    """Return a mail with only a subject.

    A label can look like an encoded word (RFC 2047). `EmailMessage` decodes such a word when it sets or refolds a header, and some
    Pythons then write its line breaks. Such a subject is therefore encoded as a whole, and bypasses the parser.
    """
    mail = EmailMessage(_POLICY)
    if "=?" in subject:
        mail.set_raw("Subject", Header(subject, "utf-8", header_name="Subject").encode(maxlinelen=76))
    else:
        mail["Subject"] = subject
    return mail
