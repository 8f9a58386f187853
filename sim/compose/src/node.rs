//! The values of a file, each with its place.

use std::collections::BTreeMap;

use crate::error::Spot;

/// For a value in a mapping, `spot` is the place of its key.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) data: Data,
    pub(crate) spot: Spot,
    pub(crate) merge: Merge,
}

pub(crate) type Map = BTreeMap<String, Node>;

#[derive(Clone, Debug)]
pub(crate) enum Data {
    Null,
    Bool(bool),
    Int(i128),
    Float(f64),
    Text(String),
    List(Vec<Node>),
    Map(Map),
}

/// What a value does to the value of an earlier file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Merge {
    Add,
    /// The tag `!reset`.
    Reset,
    /// The tag `!override`.
    Override,
}

impl From<&str> for Data {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl Node {
    /// About the bytes of memory for a value without its text.
    pub(crate) const WEIGHT: usize = 128;

    pub(crate) fn new(data: impl Into<Data>, spot: &Spot) -> Self {
        Self { data: data.into(), spot: spot.clone(), merge: Merge::Add }
    }

    pub(crate) fn map<'a>(entries: impl IntoIterator<Item = (&'a str, Data)>, spot: &Spot) -> Self {
        let entries =
            entries.into_iter().map(|(key, data)| (key.to_owned(), Self::new(data, spot)));
        Self::new(Data::Map(entries.collect()), spot)
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        self.as_map()?.get(key)
    }

    pub(crate) fn at(&self, path: &[&str]) -> Option<&Self> {
        path.iter().try_fold(self, |node, key| node.get(key))
    }

    pub(crate) fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        self.as_map_mut()?.get_mut(key)
    }

    pub(crate) fn remove(&mut self, key: &str) -> Option<Self> {
        self.as_map_mut()?.remove(key)
    }

    /// Sets a key. A value that is no mapping becomes one.
    pub(crate) fn set(&mut self, key: &str, value: Self) {
        match &mut self.data {
            Data::Map(map) => drop(map.insert(key.to_owned(), value)),
            other => *other = Data::Map(Map::from([(key.to_owned(), value)])),
        }
    }

    pub(crate) fn set_default(&mut self, key: &str, data: impl Into<Data>) {
        if self.get(key).is_none() {
            self.set(key, Self::new(data, &self.spot));
        }
    }

    pub(crate) fn as_map(&self) -> Option<&Map> {
        if let Data::Map(map) = &self.data { Some(map) } else { None }
    }

    pub(crate) fn as_map_mut(&mut self) -> Option<&mut Map> {
        if let Data::Map(map) = &mut self.data { Some(map) } else { None }
    }

    pub(crate) fn as_text(&self) -> Option<&str> {
        if let Data::Text(text) = &self.data { Some(text) } else { None }
    }

    pub(crate) fn as_int(&self) -> Option<i128> {
        if let Data::Int(number) = self.data { Some(number) } else { None }
    }

    /// The text, or an empty one for another value.
    pub(crate) fn text(&self) -> &str {
        self.as_text().unwrap_or_default()
    }

    /// The text of a key, or an empty one.
    pub(crate) fn text_of(&self, key: &str) -> &str {
        self.get(key).map_or("", Self::text)
    }

    pub(crate) fn flag(&self, key: &str) -> Option<bool> {
        if let Data::Bool(flag) = self.get(key)?.data { Some(flag) } else { None }
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self.data, Data::Null)
    }

    /// Whether the value is neither `false` nor zero nor empty. Compose treats those as absent.
    pub(crate) fn is_set(&self) -> bool {
        match &self.data {
            Data::Null => false,
            Data::Bool(flag) => *flag,
            Data::Int(number) => *number != 0,
            Data::Float(number) => *number != 0.0,
            Data::Text(text) => !text.is_empty(),
            Data::List(items) => !items.is_empty(),
            Data::Map(map) => !map.is_empty(),
        }
    }

    /// The value of a key, if it [is set](Self::is_set).
    pub(crate) fn given(&self, key: &str) -> Option<&Self> {
        self.get(key).filter(|node| node.is_set())
    }

    pub(crate) fn items(&self) -> &[Self] {
        if let Data::List(items) = &self.data { items } else { &[] }
    }

    pub(crate) fn items_of(&self, key: &str) -> &[Self] {
        self.get(key).map_or(&[], Self::items)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (&str, &Self)> {
        self.as_map().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
    }

    pub(crate) fn entries_of(&self, key: &str) -> impl Iterator<Item = (&str, &Self)> + use<'_> {
        self.get(key).into_iter().flat_map(Self::entries)
    }

    pub(crate) fn names_of(&self, key: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.entries_of(key).map(|(name, _)| name)
    }

    /// The items of a list or the values of a mapping.
    pub(crate) fn children_mut(&mut self) -> Vec<&mut Self> {
        match &mut self.data {
            Data::List(items) => items.iter_mut().collect(),
            Data::Map(map) => map.values_mut().collect(),
            _ => Vec::new(),
        }
    }

    pub(crate) fn children_of_mut(&mut self, key: &str) -> Vec<&mut Self> {
        self.get_mut(key).map(Self::children_mut).unwrap_or_default()
    }

    /// About the bytes that a copy takes.
    pub(crate) fn weight(&self) -> usize {
        Self::WEIGHT
            + match &self.data {
                Data::Text(text) => text.len(),
                Data::List(items) => items.iter().map(Self::weight).sum(),
                Data::Map(map) => map.iter().map(|(key, value)| key.len() + value.weight()).sum(),
                _ => 0,
            }
    }

    /// The text that Compose makes of a single value, for example for a variable.
    pub(crate) fn scalar_text(&self) -> Option<String> {
        match &self.data {
            Data::Bool(flag) => Some(flag.to_string()),
            Data::Int(number) => Some(number.to_string()),
            Data::Float(number) => Some(float_text(*number)),
            Data::Text(text) => Some(text.clone()),
            Data::Null | Data::List(_) | Data::Map(_) => None,
        }
    }

    pub(crate) fn kind(&self) -> &'static str {
        match self.data {
            Data::Null => "empty",
            Data::Bool(_) => "a truth value",
            Data::Int(_) | Data::Float(_) => "a number",
            Data::Text(_) => "a text",
            Data::List(_) => "a list",
            Data::Map(_) => "a mapping",
        }
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        match &self.data {
            Data::Null => serde_json::Value::Null,
            Data::Bool(flag) => (*flag).into(),
            Data::Int(number) => {
                serde_json::Number::from_i128(*number).map_or((*number as f64).into(), Into::into)
            }
            Data::Float(number) => (*number).into(),
            Data::Text(text) => text.as_str().into(),
            Data::List(items) => items.iter().map(Self::json).collect(),
            Data::Map(map) => map.iter().map(|(key, value)| (key.clone(), value.json())).collect(),
        }
    }
}

/// Prints a number like Go, in which Compose is written: `3.10` is `3.1`, and `1e6` is `1e+06`.
fn float_text(number: f64) -> String {
    let scientific = format!("{number:e}");
    let parts = scientific.split_once('e').and_then(|(d, e)| Some((d, e.parse::<i32>().ok()?)));
    match parts {
        Some((digits, exponent)) if !(-4..6).contains(&exponent) => {
            format!("{digits}e{exponent:+03}")
        }
        _ => number.to_string(),
    }
}
