//! Turns the symbols of C, C++ and Rust into short names.

use cpp_demangle::{DemangleOptions, Symbol};
use std::fmt::{self, Write as _};

/// A symbol can refer to its own parts, so a short one can stand for a huge text.
const TEXT_BYTES_MAX: usize = 1 << 16;

struct Limited(String);

impl fmt::Write for Limited {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.push_str(text);
        if self.0.len() > TEXT_BYTES_MAX { Err(fmt::Error) } else { Ok(()) }
    }
}

pub(super) fn is_mangled(symbol: &str) -> bool {
    symbol.starts_with("_Z") || symbol.starts_with("_R")
}

/// Returns the path of a function, without hashes and without lists of types or arguments.
pub(super) fn short_name(symbol: &str) -> String {
    let mut text = Limited(String::new());
    if let Ok(of_rust) = rustc_demangle::try_demangle(symbol) {
        // The start of a text that is too long is still the best name.
        let _ = write!(text, "{of_rust:#}");
        return without_lists(&without_qualifier(&text.0));
    }
    // Compilers add endings such as `.cold` to the parts and copies of a function.
    let symbol = symbol.split(['.', '@']).next().filter(|it| !it.is_empty()).unwrap_or(symbol);
    // The name of a C function, such as `f`, can also be the code of a type.
    if is_mangled(symbol)
        && let Ok(of_cpp) = Symbol::new(symbol)
    {
        let options = DemangleOptions::new().no_params().no_return_type();
        let _ = of_cpp.structured_demangle(&mut text, &options);
    }
    without_lists(if text.0.is_empty() { symbol } else { &text.0 })
}

/// Yields each character with its offset, and the number of the lists that it is in or bounds.
fn with_depths(text: &str) -> impl Iterator<Item = (usize, char, usize)> {
    let (mut depth, mut operator_end) = (0_usize, 0);
    text.char_indices().map(move |(at, character)| {
        if text[..at].ends_with("operator") {
            let operators = ["()", "[]", "<=>", "<<", ">>", "->", "<", ">"];
            let operator = operators.iter().find(|it| text[at..].starts_with(**it));
            operator_end = at + operator.map_or(0, |it| it.len());
        }
        let is_bracket = at >= operator_end && !(character == '>' && text[..at].ends_with('-'));
        depth += usize::from(is_bracket && "<([".contains(character));
        let own = depth;
        depth = depth.saturating_sub(usize::from(is_bracket && ">)]".contains(character)));
        (at, character, own)
    })
}

/// Turns `<Type as Trait>::method` into `Type::method`. If the type has no path, the trait stays.
fn without_qualifier(text: &str) -> String {
    let end = with_depths(text).find(|&(_, _, depth)| depth == 0).map(|(at, ..)| at);
    let parts = end.filter(|_| text.starts_with('<')).map(|end| text.split_at(end));
    let Some((qualifier, rest)) = parts else { return text.to_owned() };
    let qualifier = without_lists(&qualifier[1..qualifier.len() - 1]);
    let owner = qualifier.split([' ', '&', '*']).find(|word| word.contains("::"));
    format!("{}{rest}", owner.unwrap_or(&qualifier))
}

fn without_lists(text: &str) -> String {
    let outside = with_depths(text).filter(|&(_, _, depth)| depth == 0);
    let text: String = outside.map(|(_, character, _)| character).collect();
    let parts = text.split("::").map(|part| part.trim().trim_end_matches(" const"));
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("::")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_lose_their_hashes_and_lists() {
        let cases = [
            ("f", "f"),
            ("reserve.constprop.0", "reserve"),
            ("_ZN4shop5StockIiE7reserveEi.cold", "shop::Stock::reserve"),
            ("_ZN12_GLOBAL__N_14takeB5cxx11Ev", "take"),
            ("_ZN4shop5StocklsIiEEvT_", "shop::Stock::operator<<"),
            ("_ZZ4mainENKUliE_clEi", "main::{lambda#1}::operator()"),
            ("_ZN4shop7reserve17h0123456789abcdefE.llvm.12", "shop::reserve"),
            (
                "_ZN50_$LT$shop..Stock$LT$T$GT$$u20$as$u20$core..Add$GT$3add17h0123456789abcdefE",
                "shop::Stock::add",
            ),
            ("_ZN35_$LT$$RF$T$u20$as$u20$core..Add$GT$3add17h0123456789abcdefE", "core::Add::add"),
            ("_RINvCs1_4shop7reservelE", "shop::reserve"),
            ("_Z", "_Z"),
        ];
        for (symbol, expected) in cases {
            assert_eq!(short_name(symbol), expected);
        }
        assert_eq!(without_qualifier("<shop::Job<fn() -> u8>>::run"), "shop::Job::run");
    }
}
