//! Compatibility for parse errors that were a `String` in release 0.4.0 of the library.

/// Lets an error be used like its message. Each of its variants must hold only the message.
#[macro_export]
macro_rules! string_like_error {
    ($error:ty: $($variant:ident),+) => {
        impl std::ops::Deref for $error {
            type Target = str;

            fn deref(&self) -> &str {
                let ($(Self::$variant(message))|+) = self;
                message
            }
        }

        impl std::fmt::Display for $error {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self)
            }
        }

        impl std::error::Error for $error {}

        impl $error {
            /// The message.
            pub fn as_str(&self) -> &str {
                self
            }
        }

        impl AsRef<str> for $error {
            fn as_ref(&self) -> &str {
                self
            }
        }

        impl From<$error> for String {
            fn from(error: $error) -> String {
                error.to_string()
            }
        }

        impl PartialEq<&str> for $error {
            fn eq(&self, other: &&str) -> bool {
                self.as_str() == *other
            }
        }

        impl PartialEq<String> for $error {
            fn eq(&self, other: &String) -> bool {
                self.as_str() == other
            }
        }
    };
}
